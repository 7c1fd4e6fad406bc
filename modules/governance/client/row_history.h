// A site's record of the rows that its runs have used. FORMAT.md specifies the
// file.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_ROW_HISTORY_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_ROW_HISTORY_H_

#include <cstdint>
#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/mutex.h"
#include "modules/tables/answers/row_sets.h"
#include "parley/v1/row_history.pb.h"

namespace parley {

// Returns the file for a client's --state and --site, or "" if it has neither.
std::string RowHistoryPath(const std::string& state, const std::string& site);

// Thread-safe, and several processes may use one file. Errors are DataLoss for
// a damaged file, or those of the file system.
class RowHistory {
 public:
  static constexpr int kMaxEntries = 1000;  // Of `sets`, and of `similar`.

  // If `path` is empty, the history is kept in memory.
  explicit RowHistory(std::string path = "") : path_(std::move(path)) {}

  // A missing file is an empty history.
  absl::StatusOr<v1::RowHistory> Read() const;
  // Applies `change` to the history, with no other update in between.
  absl::Status Update(absl::FunctionRef<void(v1::RowHistory&)> change);

 private:
  const std::string path_;
  mutable Mutex mu_;
  v1::RowHistory in_memory_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_ROW_HISTORY_H_
