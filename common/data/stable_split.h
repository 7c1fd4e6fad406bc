// The held-out split of runs with row-level differential privacy. Adding or
// removing a row must not move any other row to the other side, as it does if a
// fixed number of rows is drawn.
#ifndef PARLEY_COMMON_DATA_STABLE_SPLIT_H_
#define PARLEY_COMMON_DATA_STABLE_SPLIT_H_

#include <cstdint>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "common/data/dataset.h"
#include "common/data/held_out.h"

namespace parley {

// Returns the hash that stands for the ID of a person.
uint64_t KeyOfId(absl::string_view id);

// Holds out each of `rows` with the probability `share`. A hash of the seed and
// the row's Examples::unit decides. Without units, the row's features, its
// target and the number of equal rows before it take its place. One more equal
// row then adds one row to one side, wherever it is inserted. Either side may
// be empty.
template <typename T>
RowSplit SplitStably(const Examples<T>& examples,
                     absl::Span<const int64_t> rows, double share,
                     uint64_t seed);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_STABLE_SPLIT_H_
