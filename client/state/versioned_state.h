// Named vectors that an algorithm keeps at the client from round to round.
#ifndef PARLEY_CLIENT_STATE_VERSIONED_STATE_H_
#define PARLEY_CLIENT_STATE_VERSIONED_STATE_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "common/model/parameters.h"

namespace parley {

// Each task stores a new version under its round. The coordinator names the
// version that the next task starts from, so a version takes effect exactly if
// its update counted, whichever side crashes in between. Thread-compatible.
class VersionedState {
 public:
  // Versions are kept as files in `folder` (see FORMAT.md), or in memory if it
  // is empty.
  explicit VersionedState(std::string folder = "")
      : folder_(std::move(folder)) {}

  // Fills `values`, which has the version's size. Returns NotFound if there is
  // no such version, and DataLoss if it is damaged.
  absl::Status Read(const std::string& name, int64_t round,
                    ParameterVector& values) const;

  // Stores a version durably. If the disk is full, it tries again for as long
  // as `wait` returns true.
  absl::Status Write(const std::string& name, int64_t round,
                     ParameterVector values, absl::FunctionRef<bool()> wait);

  // Deletes all versions but those of the given rounds.
  void KeepOnly(const std::set<int64_t>& rounds);

 private:
  std::string Path(const std::string& name, int64_t round) const;

  std::string folder_;
  std::map<std::pair<std::string, int64_t>, ParameterVector> memory_;
  // The argument of KeepOnly, until the next Write. A round may have many
  // tasks.
  std::optional<std::set<int64_t>> kept_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_STATE_VERSIONED_STATE_H_
