// Replies of a Kubernetes API server, a line each: STATUS RETRY-AFTER BODY.
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "server/program/lease_election.h"
#include "tests/fuzz/target.h"

namespace parley {
namespace {

class RecordedLeaseApi final : public LeaseApi {
 public:
  explicit RecordedLeaseApi(absl::string_view input)
      : lines_(absl::StrSplit(input, '\n')) {}

  absl::StatusOr<LeaseReply> Send(const std::string& method,
                                  const std::string& body,
                                  absl::Duration /*timeout*/) override {
    PARLEY_CHECK(method == "GET" || Json::Parse(body).ok());
    const std::vector<std::string> parts = absl::StrSplit(
        lines_[sent_++ % lines_.size()], absl::MaxSplits(' ', 2));
    int status = 0;
    if (parts.size() < 3 || !absl::SimpleAtoi(parts[0], &status)) {
      return absl::UnavailableError("no reply");
    }
    return LeaseReply{status, parts[2], parts[1]};
  }
  absl::Time Now() override { return now_ += absl::Seconds(2); }

 private:
  const std::vector<absl::string_view> lines_;
  size_t sent_ = 0;
  absl::Time now_;
};

}  // namespace

PARLEY_FUZZ(lease) {
  const auto election =
      MakeLeaseElection({"lease", absl::Seconds(15), ""}, "me",
                        std::make_unique<RecordedLeaseApi>(input));
  for (int i = 0; i < 12; ++i) {
    const absl::Status status = election->Campaign().status();
    PARLEY_CHECK(status.ok() || absl::IsUnavailable(status) ||
                 absl::IsFailedPrecondition(status));
  }
}

}  // namespace parley
