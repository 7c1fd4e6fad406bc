// The privacy stages of the runs that a session takes part in.
#ifndef PARLEY_CLIENT_PRIVACY_RUN_PRIVACY_H_
#define PARLEY_CLIENT_PRIVACY_RUN_PRIVACY_H_

#include <cstdint>
#include <deque>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "client/privacy/dp_client.h"
#include "client/privacy/secure_client.h"

namespace parley {

// Each is null unless the run uses it.
struct PrivacyStages {
  std::shared_ptr<DpClient> dp = {};
  std::shared_ptr<SecureClient> secure = {};
};

// Keeps the stages of the last few runs, so that a client still has its keys
// and counts if a coordinator restarts. Thread-compatible.
class RunPrivacy {
 public:
  // Returns the stages that `config` asks for. The caller configures them.
  // Passes on the errors of their Create functions.
  absl::StatusOr<PrivacyStages> StagesFor(const v1::RunConfig& config,
                                          const PrivacySetup& setup);

 private:
  struct Run {
    std::string name;
    uint64_t id;
    bool surveys;
    PrivacyStages stages = {};
  };

  std::deque<Run> runs_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PRIVACY_RUN_PRIVACY_H_
