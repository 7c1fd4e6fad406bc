// Training sets of one run: all parts in one memory, or one part alone.
#ifndef PARLEY_COMMON_DATA_SPLITS_PARTITIONED_H_
#define PARLEY_COMMON_DATA_SPLITS_PARTITIONED_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/data/dataset.h"
#include "common/data/source.h"
#include "common/data/splits/held_out.h"
#include "common/data/splits/partition.h"
#include "common/data/targets.h"

namespace parley {

// All parts of a set, laid out one after another, so that each is a slice and
// thousands of clients share one memory. Immutable and thread-safe.
template <typename T>
class Partitioned {
 public:
  // As `splits` has the rows of each part.
  Partitioned(Examples<T> all, const std::vector<RowSplit>& splits,
              std::vector<int64_t> class_rows);

  int64_t parts() const { return static_cast<int64_t>(begin_.size()) / 2; }
  Dataset<T> train(int64_t part) const { return Piece(2 * part); }
  // The training rows of all parts, one part after another; copies them where
  // rows are held out.
  Dataset<T> Training() const;
  Dataset<T> held_out(int64_t part) const { return Piece(2 * part + 1); }
  // Of PlannedData, where it was made from one.
  const std::vector<int64_t>& class_rows() const { return class_rows_; }

 private:
  Dataset<T> Piece(int64_t i) const {
    return rows_.Slice(begin_[i], begin_[i + 1]);
  }

  Dataset<T> rows_;
  // Piece 2p is part p's training rows, 2p + 1 its held-out rows.
  std::vector<int64_t> begin_;  // 2·parts + 1
  std::vector<int64_t> class_rows_;
};

// Where a run's training rows come from and how they are dealt out.
struct DataPlan {
  DataSource source;
  std::vector<std::string> class_names;  // as TargetMap::CreateFor takes them
  // The groups of a GroupPartition, and the places of a FeatureShiftPartition,
  // are the source's.
  PartitionOptions partition;
  double held_out = 0;               // share of a part's rows, 0 <= x < 1
  bool held_out_by_class = false;    // as HeldOutRule
  std::string held_out_column = {};  // of a CSV file: HeldOutRule::groups
  uint64_t seed = 1;
  // For row-level differential privacy: rows are held out by SplitStably, and
  // the groups of `held_out_column` are persons, who are each in one partition.
  bool stable_split = false;
};

// What every process of a run finds out alike, before it takes its rows.
struct PlannedData {
  int64_t features = 0;
  std::vector<double> targets;  // of all rows, as the source has them
  TargetMap classes;
  Partition partition;
  std::vector<int64_t> groups = {};  // that are held out together, or none
  // How many rows each class has, held-out ones included; kSign: −1 and +1.
  // Empty of real targets.
  std::vector<int64_t> class_rows = {};
};

// All of these: InvalidArgument where the plan is out of range or does not fit
// the data or `kind`; otherwise as the loaders.
absl::StatusOr<PlannedData> PlanData(const DataPlan& plan, TargetKind kind);

// A part's rows as places in the source. Not for a plan with `stable_split`,
// whose split depends on the rows' features.
RowSplit SplitPart(const DataPlan& plan, const PlannedData& planned,
                   int64_t part);

template <typename T>
struct PartData {
  Dataset<T> train;
  Dataset<T> held_out;
  std::vector<int64_t> class_rows = {};  // of PlannedData, where there is one
};

// Rows of each class in `targets`, which are as the model takes them.
template <typename T>
std::vector<int64_t> CountClassRows(TargetKind kind, int64_t classes,
                                    absl::Span<const T> targets);

// Loads the rows of part `part` alone. The same rows in the same order as
// LoadAllParts has them.
template <typename T>
absl::StatusOr<PartData<T>> LoadPart(const DataPlan& plan,
                                     const PlannedData& planned, int64_t part);

// What can be done by several threads is done on those of the executor.
template <typename T>
absl::StatusOr<Partitioned<T>> LoadAllParts(const DataPlan& plan,
                                            const PlannedData& planned,
                                            Executor* executor = nullptr);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_SPLITS_PARTITIONED_H_
