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
#include "parley/v1/row_history.pb.h"

namespace parley {

// Returns a set without rows.
v1::RowSet EmptyRowSet();

// Adds the row with that hash to `set`, which began as EmptyRowSet.
void AddToRowSet(uint64_t hash, v1::RowSet& set);

// Returns a lower bound of the number of rows that are in only one of two sets.
// It is exact if one set contains the other, and almost always if it is small.
int64_t RowsApart(const v1::RowSet& a, const v1::RowSet& b);

// The same for sets whose rows have their persons' hashes: a lower bound of the
// number of persons whose rows differ.
int64_t PersonsApart(const v1::RowSet& a, const v1::RowSet& b);

// Returns the file for a client's --state and --site, or "" if it has neither.
std::string RowHistoryPath(const std::string& state, const std::string& site);

// Thread-safe, and several processes may use one file. Errors are DataLoss for
// a damaged file, or those of the file system.
class RowHistory {
 public:
  static constexpr int kMaxEntries = 1000;  // Of `sets`, and of `similar`.
  static constexpr int kSketchBuckets = 512;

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
