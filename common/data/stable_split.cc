#include "common/data/stable_split.h"

#include <xxhash.h>

#include <unordered_map>

namespace parley {
namespace {

template <typename V>
uint64_t HashValues(const V* values, int64_t n, uint64_t seed) {
  return XXH3_64bits_withSeed(values, n * sizeof(V), seed);
}

template <typename T>
uint64_t KeyOfContent(const Examples<T>& examples, int64_t row) {
  const uint64_t target = HashValues(&examples.target[row], 1, 0);
  if (!examples.sparse) {
    const int64_t n = examples.features;
    return HashValues(examples.dense.data() + row * n, n, target);
  }
  const int64_t begin = examples.row_begin[row];
  const int64_t n = examples.row_begin[row + 1] - begin;
  return HashValues(examples.value.data() + begin, n,
                    HashValues(examples.column.data() + begin, n, target));
}

}  // namespace

uint64_t KeyOfId(absl::string_view id) {
  return HashValues(id.data(), std::ssize(id), 0);
}

template <typename T>
RowSplit SplitStably(const Examples<T>& examples,
                     absl::Span<const int64_t> rows, double share,
                     uint64_t seed) {
  if (share == 0) return {{rows.begin(), rows.end()}, {}};
  RowSplit split;
  std::unordered_map<uint64_t, uint64_t> copies;  // By the rows' content.
  for (const int64_t row : rows) {
    uint64_t key = examples.unit.empty() ? KeyOfContent(examples, row)
                                         : examples.unit[row];
    if (examples.unit.empty()) key += copies[key]++;
    const double uniform =
        static_cast<double>(HashValues(&key, 1, seed) >> 11) * 0x1.0p-53;
    (uniform < share ? split.second : split.first).push_back(row);
  }
  return split;
}

template RowSplit SplitStably(const Examples<float>&, absl::Span<const int64_t>,
                              double, uint64_t);
template RowSplit SplitStably(const Examples<double>&,
                              absl::Span<const int64_t>, double, uint64_t);

}  // namespace parley
