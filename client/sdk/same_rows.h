// Notices if a site's rows are corrected while a run lasts.
#ifndef PARLEY_CLIENT_SDK_SAME_ROWS_H_
#define PARLEY_CLIENT_SDK_SAME_ROWS_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "client/sdk/trainer.h"
#include "common/data/dataset.h"

namespace parley {

// Appends a hash of each row, with its target, to `hashes`.
template <typename T>
void AppendRowHashes(const Dataset<T>& rows, std::vector<uint64_t>* hashes);

// Returns a trainer whose Begin fails if a row has been changed or removed
// since an earlier process began the same run. The rows may be reordered, and
// new ones may be added. It needs TrainerStart::state_folder to notice
// anything.
std::unique_ptr<Trainer> RequireSameRows(std::unique_ptr<Trainer> trainer,
                                         std::vector<uint64_t> row_hashes);

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_SAME_ROWS_H_
