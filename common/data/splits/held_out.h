// Selects held-out rows by class or by group. For independent rows, see
// SplitHeldOut in partition.h.
#ifndef PARLEY_COMMON_DATA_SPLITS_HELD_OUT_H_
#define PARLEY_COMMON_DATA_SPLITS_HELD_OUT_H_

#include <cstdint>
#include <utility>
#include <vector>

#include "absl/types/span.h"
#include "common/data/splits/partition.h"

namespace parley {

// The training rows and the held-out rows, both in ascending order.
using RowSplit = std::pair<std::vector<int64_t>, std::vector<int64_t>>;

struct HeldOutRule {
  double share = 0;  // The fraction of each partition, in [0, 1).
  // Whether to stratify by class, as far as whole rows or groups allow.
  bool by_class = false;
  // The group of each row, or empty for no groups. A group stays on one side in
  // all partitions, so a partition's held-out fraction may differ from `share`.
  std::vector<int64_t> groups = {};
  uint64_t seed = 1;

  // Only SplitByKeys has these two.
  bool keys_are_persons = false;  // Rows with equal keys stay together.
  // If it is not 0, each side has either none or so many persons of a class.
  int fewest_of_class = 0;
};

// Returns one split per partition, each with at least one training row. The
// result depends only on the arguments.
std::vector<RowSplit> SplitParts(const Partition& partition,
                                 absl::Span<const double> targets,
                                 const HeldOutRule& rule);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_SPLITS_HELD_OUT_H_
