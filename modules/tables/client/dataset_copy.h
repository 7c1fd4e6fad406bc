// A run's private copy of a data set that a command or SQL produces.
#ifndef PARLEY_MODULES_TABLES_CLIENT_DATASET_COPY_H_
#define PARLEY_MODULES_TABLES_CLIENT_DATASET_COPY_H_

#include <atomic>
#include <cstdint>

#include "absl/status/status.h"
#include "modules/tables/client/datasets.h"

namespace parley {

// Keeps RemoveUnusedCopies from a folder, and deletes it when destroyed unless
// Keep was called. Make may run on another thread than the other methods.
class DatasetCopy {
 public:
  explicit DatasetCopy(RunData data, uint64_t run_id = 0);
  ~DatasetCopy();
  DatasetCopy(const DatasetCopy&) = delete;
  DatasetCopy& operator=(const DatasetCopy&) = delete;

  bool IsFor(const RunData& data, uint64_t run_id) const {
    return data.spec == data_.spec && run_id == run_id_;
  }

  // Runs the commands and SQL, unless an earlier process has done so for this
  // run. Only errors with kPublicMark may leave the site.
  absl::Status Make(const std::atomic<bool>* cancelled = nullptr);
  void Keep() { keeps_ = true; }

 private:
  const RunData data_;
  const uint64_t run_id_;  // 0 if the copy is never used again.
  int folder_ = -1;        // Holds the lock.
  absl::Status claimed_;

  bool keeps_ = false;
};

// Returns the folder in Site.copies for the copy with this key.
std::string CopyFolder(const v1::Site& site, uint64_t key);

// Deletes the copies that no DatasetCopy of any process has.
void RemoveUnusedCopies(const v1::Site& site);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CLIENT_DATASET_COPY_H_
