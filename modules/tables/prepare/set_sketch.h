// A multiset of strings as counts that add up across clients, so that a secure
// sum reveals the union without saying who has which string.
#ifndef PARLEY_MODULES_TABLES_PREPARE_SET_SKETCH_H_
#define PARLEY_MODULES_TABLES_PREPARE_SET_SKETCH_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/types/span.h"

namespace parley {

// Each string's count. In the sum of all sketches it must be below 2^32.
using StringCounts = std::map<std::string, int64_t>;

// The largest capacity. Its sketch takes 3.4 MB.
inline constexpr int64_t kMaxSketchChunks = 18'000;

// Returns the capacity that a string of this length takes.
int64_t SketchChunks(size_t bytes);

// Returns an invertible Bloom lookup table (Goodrich and Mitzenmacher 2011),
// whose size depends only on `capacity`, from 0 to kMaxSketchChunks. Tables of
// one capacity are added modulo 2^64.
std::vector<int64_t> MakeSetSketch(const StringCounts& strings,
                                   int64_t capacity);

// Returns the strings of a sum of sketches, or nothing if it cannot be decoded.
// If the distinct strings are within the capacity, that has a probability below
// 1e-10.
std::optional<StringCounts> ReadSetSketch(absl::Span<const int64_t> sketch,
                                          int64_t capacity);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_SET_SKETCH_H_
