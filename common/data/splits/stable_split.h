// The held-out splits of a site's own data, and of runs with row-level
// differential privacy. Adding or removing a row must not move any other row to
// the other side, as it does if a fixed number of rows is drawn.
#ifndef PARLEY_COMMON_DATA_SPLITS_STABLE_SPLIT_H_
#define PARLEY_COMMON_DATA_SPLITS_STABLE_SPLIT_H_

#include <cstdint>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "common/data/dataset.h"
#include "common/data/splits/held_out.h"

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

// Returns a hash of each row's nonzero features and its target, rounded to
// float, so that neither the precision nor a sparse layout changes it.
template <typename T>
std::vector<uint64_t> KeysOfRows(const Examples<T>& examples);

// Holds out the rows for which a hash of the seed and their key is among the
// lowest `rule.share` of all possible hashes. With `rule.groups`, rows of equal
// keys stay together; otherwise they are decided one by one. With
// `rule.by_class`, it takes the lowest hashes of each class instead, up to the
// class's share, so one more row can move one other row. A group then belongs
// to its highest class, so a new row of a group can move several groups. If all
// rows would be held out, the row or group with the highest hash is not.
// `rule.fewest_of_class` then moves a few more.
RowSplit SplitByKeys(absl::Span<const uint64_t> keys,
                     absl::Span<const double> targets, const HeldOutRule& rule);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_SPLITS_STABLE_SPLIT_H_
