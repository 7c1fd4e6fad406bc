// The secure sums that a client has helped to open in one run.
#ifndef PARLEY_CLIENT_PRIVACY_OPENED_SUMS_H_
#define PARLEY_CLIENT_PRIVACY_OPENED_SUMS_H_

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"

namespace parley {

struct OpenedSum {
  std::string subject;    // SHA-256 of the purpose and the model.
  std::string survivors;  // Their NamesDigest; empty if it is not known yet.
  int64_t round = 0;      // Negated for a sum that may be void.
  // A hash of the client's result before masking. If the sum may be void, its
  // upper half is `unscaled`.
  uint64_t input = 0;
  uint32_t unscaled = 0;  // A hash of the result that depends on no scale.
};

// Two sums of one model would reveal their difference. So a model is summed
// over only one set of clients, and a round is repeated only with the same
// result. A sum that may be void can be followed by one on another scale.
// Thread-compatible.
class OpenedSums {
 public:
  // Reads the file (see client/state/FORMAT.md) if it exists. With an empty
  // path, the record lasts only as long as the object. Returns DataLoss if the
  // file is damaged, or an error of the file system.
  static absl::StatusOr<OpenedSums> Open(std::string path);

  // Returns FailedPrecondition if `sum` conflicts with an earlier one.
  absl::Status Allows(const OpenedSum& sum) const;
  // The same for several sums of different subjects. It records them durably.
  absl::Status Record(absl::Span<const OpenedSum> sums);

 private:
  explicit OpenedSums(std::string path) : path_(std::move(path)) {}

  std::string path_;
  uint64_t file_bytes_ = 0;  // Of whole records.
  std::map<std::pair<std::string, int64_t>, OpenedSum> sums_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PRIVACY_OPENED_SUMS_H_
