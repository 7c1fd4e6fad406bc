#include "client/sdk/same_rows.h"

#include <algorithm>
#include <cstring>
#include <numeric>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/sdk/forwarding_trainer.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/wire/checksum.h"

namespace parley {
namespace {

// The file `rows` holds these numbers, and then the lowest hashes of the rows.
// Those are a random sample, so the file stays small for any table.
enum RowsField { kRowsVersion, kRowsCount, kRowsSum, kRowsSample };
constexpr size_t kSampledRows = 1024;

template <typename T>
absl::string_view RawBytes(const T* values, size_t count) {
  return {reinterpret_cast<const char*>(values), count * sizeof(T)};
}

class SameRowsTrainer final : public ForwardingTrainer {
 public:
  SameRowsTrainer(std::unique_ptr<Trainer> inner, std::vector<uint64_t> hashes)
      : ForwardingTrainer(std::move(inner)), hashes_(std::move(hashes)) {}

  absl::Status Begin(const TrainerStart& start) override {
    if (!start.state_folder.empty())
      PARLEY_RETURN_IF_ERROR(CheckAndRecord(start.state_folder));
    hashes_ = std::vector<uint64_t>();
    return ForwardingTrainer::Begin(start);
  }

 private:
  absl::Status CheckAndRecord(const std::string& folder) {
    std::ranges::sort(hashes_);
    std::vector<uint64_t> record = {
        1, hashes_.size(), std::reduce(hashes_.begin(), hashes_.end())};
    std::copy_n(hashes_.begin(), std::min(kSampledRows, hashes_.size()),
                std::back_inserter(record));
    const absl::string_view bytes = RawBytes(record.data(), record.size());
    const std::string path = folder + "/rows";
    const absl::StatusOr<std::string> stored = ReadWhole(path);
    if (stored.ok() && *stored == bytes) return absl::OkStatus();
    if (!absl::IsNotFound(stored.status())) {
      PARLEY_RETURN_IF_ERROR(stored.status());
      PARLEY_RETURN_IF_ERROR(CheckOnlyAdded(path, *stored));
    }
    PARLEY_RETURN_IF_ERROR(MakeFolders(folder));
    return ReplaceFile(path, bytes);
  }

  absl::Status CheckOnlyAdded(const std::string& path,
                              const std::string& stored) const {
    std::vector<uint64_t> earlier(stored.size() / sizeof(uint64_t));
    if (earlier.size() < kRowsSample) {
      return absl::DataLossError(
          absl::StrCat(path,
                       " is damaged; delete it if this site's rows have "
                       "not changed since the run began"));
    }
    std::memcpy(earlier.data(), stored.data(),
                earlier.size() * sizeof(uint64_t));
    if (hashes_.size() > earlier[kRowsCount] &&
        std::includes(hashes_.begin(), hashes_.end(),
                      earlier.begin() + kRowsSample, earlier.end())) {
      return absl::OkStatus();
    }
    // With this code the site tries again, so restoring the file is enough.
    return absl::DataLossError(
        "this site's data has changed since the run began, and the run's "
        "preparation or best round rests on the earlier rows; restore them, or "
        "start a new run");
  }

  std::vector<uint64_t> hashes_;
};

}  // namespace

template <typename T>
void AppendRowHashes(const Dataset<T>& data, std::vector<uint64_t>* hashes) {
  if (data.rows() == 0) return;
  const Batch<T> rows = data.All();
  std::string bytes;
  for (int64_t i = 0; i < rows.rows; ++i) {
    bytes.clear();
    absl::StrAppend(&bytes, RawBytes(rows.target + i, 1));
    if (rows.sparse()) {
      const int64_t first = rows.row_begin[i];
      const int64_t count = rows.row_begin[i + 1] - first;
      absl::StrAppend(&bytes, RawBytes(rows.column + first, count),
                      RawBytes(rows.value + first, count));
    } else {
      absl::StrAppend(&bytes,
                      RawBytes(rows.dense + i * rows.features, rows.features));
    }
    hashes->push_back(Checksum(bytes));
  }
}
template void AppendRowHashes(const Dataset<float>&, std::vector<uint64_t>*);
template void AppendRowHashes(const Dataset<double>&, std::vector<uint64_t>*);

std::unique_ptr<Trainer> RequireSameRows(std::unique_ptr<Trainer> trainer,
                                         std::vector<uint64_t> row_hashes) {
  return std::make_unique<SameRowsTrainer>(std::move(trainer),
                                           std::move(row_hashes));
}

}  // namespace parley
