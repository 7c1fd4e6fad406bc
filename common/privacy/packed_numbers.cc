#include "common/privacy/packed_numbers.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <string>
#include <utility>

#include "common/privacy/wide_vectors.h"

namespace parley {
namespace {

// Numbers are packed in blocks, each of which has one word in `present`.
constexpr size_t kBlockNumbers = 128;
// Whole words are read and written, so they may overlap a block's end.
constexpr size_t kBlockBytes = 8 * kBlockNumbers + 8;

uint64_t LoadWord(const char* from) {
  uint64_t word;
  std::memcpy(&word, from, sizeof word);
  return word;
}

// Calls `loop` with the number of bytes, from 1 to 8, as a constant.
template <uint32_t kBytes = 8, typename Loop>
void WithNumberBytes(uint32_t bytes, const Loop& loop) {
  if constexpr (kBytes > 1) {
    if (bytes < kBytes) return WithNumberBytes<kBytes - 1>(bytes, loop);
  }
  loop(std::integral_constant<uint32_t, kBytes>());
}

uint32_t BytesToHold(absl::Span<const uint64_t> numbers) {
  // The highest bit of x ^ 2x is the sign bit that x needs.
  const uint64_t bits = WithWideVectors([numbers] {
    using Vector [[gnu::vector_size(32)]] = uint64_t;
    Vector lanes = {};
    size_t i = 0;
    for (Vector x; i + 4 <= numbers.size(); i += 4) {
      std::memcpy(&x, numbers.data() + i, sizeof x);
      lanes |= x ^ x << 1;
    }
    uint64_t all = lanes[0] | lanes[1] | lanes[2] | lanes[3] | 1;
    for (const uint64_t x : numbers.subspan(i)) all |= x ^ x << 1;
    return all;
  });
  return (static_cast<uint32_t>(std::bit_width(bits)) + 7) / 8;
}

// `pack` writes a block of numbers, and returns the end of what it has written.
template <typename Pack>
void PackBlocks(absl::Span<const uint64_t> numbers, uint32_t bytes,
                v1::Tally::Entry& entry, const Pack& pack) {
  entry.set_number_bytes(bytes);
  entry.set_count(static_cast<uint32_t>(numbers.size()));
  std::string& packed = *entry.mutable_packed();
  packed.reserve(numbers.size() * bytes);
  char block[kBlockBytes];
  for (size_t first = 0; first < numbers.size(); first += kBlockNumbers) {
    packed.append(block,
                  pack(numbers.subspan(first, kBlockNumbers), block) - block);
  }
}

}  // namespace

void PackLowBytes(absl::Span<const uint64_t> numbers, uint32_t bytes,
                  v1::Tally::Entry& entry) {
  PackBlocks(numbers, bytes, entry, [bytes](auto block, char* to) {
#pragma GCC unroll 4
    for (const uint64_t number : block) {
      std::memcpy(to, &number, sizeof number);
      to += bytes;
    }
    return to;
  });
}

void PackNonZero(absl::Span<const uint64_t> numbers, v1::Tally::Entry& entry) {
  const size_t bytes = BytesToHold(numbers);
  std::string& present = *entry.mutable_present();
  PackBlocks(numbers, bytes, entry, [bytes, &present](auto block, char* to) {
    const uint64_t* const x = block.data();
    uint64_t pairs = 0;
#pragma GCC unroll 4
    for (size_t i = block.size(); i > 0; i -= 2) {
      pairs += pairs + ((x[i - 2] | x[i - 1]) != 0);
    }
    present.append(reinterpret_cast<const char*>(&pairs), sizeof pairs);
    for (; pairs != 0; pairs &= pairs - 1, to += 2 * bytes) {
      const uint64_t* const pair = x + size_t{2} * std::countr_zero(pairs);
      std::memcpy(to, pair, sizeof *pair);
      std::memcpy(to + bytes, pair + 1, sizeof *pair);
    }
    return to;
  });
}

bool IsValidPacking(const v1::Tally::Entry& entry) {
  const std::string& present = entry.present();
  const size_t count = entry.count();
  size_t stored = present.empty() ? count : 0;
  if (!present.empty()) {
    const size_t blocks = (count + kBlockNumbers - 1) / kBlockNumbers;
    if (count % 2 != 0 || present.size() != 8 * blocks) return false;
    for (size_t i = 0; i < blocks; ++i) {
      const uint64_t pairs = LoadWord(&present[8 * i]);
      if (i * kBlockNumbers + size_t{2} * std::bit_width(pairs) > count) {
        return false;
      }
      stored += size_t{2} * std::popcount(pairs);
    }
  }
  return entry.width() == 1 && entry.words().empty() &&
         entry.number_bytes() <= 8 &&
         entry.packed().size() == stored * entry.number_bytes();
}

void AddPacked(const v1::Tally::Entry& entry, uint64_t* sums) {
  WithNumberBytes(entry.number_bytes(), [&entry, sums](auto bytes) {
    const char* from = entry.packed().data();
    const char* end = from + entry.packed().size();
    char tail[2 * kBlockBytes] = {};  // A copy that may be read past its end.
    const auto next = [&from, bytes] {
      return SignExtend(LoadWord(std::exchange(from, from + bytes)), bytes);
    };
    for (size_t first = 0; first < entry.count(); first += kBlockNumbers) {
      if (std::cmp_less(end - from, kBlockBytes)) {
        std::copy(from, end, tail);
        from = tail;
        end = std::end(tail);
      }
      uint64_t* const sum = sums + first;
      if (entry.present().empty()) {
        const size_t count = std::min(kBlockNumbers, entry.count() - first);
#pragma GCC unroll 4
        for (size_t i = 0; i < count; ++i) sum[i] += next();
        continue;
      }
      uint64_t pairs = LoadWord(&entry.present()[first / kBlockNumbers * 8]);
      for (; pairs != 0; pairs &= pairs - 1) {
        uint64_t* const pair = sum + size_t{2} * std::countr_zero(pairs);
        pair[0] += next();
        pair[1] += next();
      }
    }
  });
}

}  // namespace parley
