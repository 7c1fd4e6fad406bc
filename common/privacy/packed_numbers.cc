#include "common/privacy/packed_numbers.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <string>
#include <utility>

#include "common/kernels/wide_vectors.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

namespace parley {
namespace {

// Whole words are read and written, so they may overlap a block's end.
constexpr size_t kBlockBytes = 8 * kPackedBlock + 16;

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

#if defined(__x86_64__)
// Does the work of AddLowBytes for a multiple of four sums, and returns it.
[[gnu::target("avx2")]] size_t AddLowBytesAvx2(const char* from, size_t bytes,
                                               bool subtract,
                                               absl::Span<uint64_t> sums) {
  using Vector [[gnu::vector_size(32)]] = uint64_t;
  const uint64_t sign = uint64_t{1} << (8 * bytes - 1);
  // These choose the bytes of two numbers. An index of 0xff chooses a zero.
  const uint64_t zeros = ~(2 * sign - 1), first = 0x0706050403020100;
  const uint64_t second = first + bytes * 0x0101010101010101;
  const Vector order = Vector{first, second, first, second} | zeros;
  const uint64_t flip = subtract ? ~uint64_t{0} : 0;
  const uint64_t toggle = sign ^ flip;  // For the sign extension and negation.
  size_t i = 0;
#pragma GCC unroll 2
  for (Vector sum; i + 4 <= sums.size(); i += 4, from += 4 * bytes) {
    const auto x = reinterpret_cast<Vector>(_mm256_shuffle_epi8(
        _mm256_loadu2_m128i(
            reinterpret_cast<const __m128i_u*>(from + 2 * bytes),
            reinterpret_cast<const __m128i_u*>(from)),
        reinterpret_cast<__m256i>(order)));
    std::memcpy(&sum, sums.data() + i, sizeof sum);
    sum += (x ^ toggle) - toggle;
    std::memcpy(sums.data() + i, &sum, sizeof sum);
  }
  return i;
}

[[gnu::target("avx2")]] uint64_t NonZeroPairsAvx2(const uint64_t* block) {
  uint64_t zeros = 0;
#pragma GCC unroll 16
  for (size_t i = 0; i < kPackedBlock / 4; i += 2) {
    __m256i a, b;
    std::memcpy(&a, block + 4 * i, sizeof a);
    std::memcpy(&b, block + 4 * i + 4, sizeof b);
    const __m256i either =
        _mm256_unpacklo_epi64(a, b) | _mm256_unpackhi_epi64(a, b);
    const uint64_t four = _mm256_movemask_pd(reinterpret_cast<__m256d>(
        __builtin_shufflevector(either, either, 0, 2, 1, 3) == 0));
    zeros |= four << (2 * i);
  }
  return ~zeros;
}
#endif

// Returns a block's word in `present`.
uint64_t NonZeroPairs(absl::Span<const uint64_t> block) {
#if defined(__x86_64__)
  if (block.size() == kPackedBlock && HasAvx2()) {
    return NonZeroPairsAvx2(block.data());
  }
#endif
  uint64_t pairs = 0;
  for (size_t i = block.size(); i > 0; i -= 2) {
    pairs += pairs + ((block[i - 2] | block[i - 1]) != 0);
  }
  return pairs;
}

uint32_t BytesToHold(absl::Span<const uint64_t> numbers) {
  // The highest bit of x ^ 2x is the sign bit that x needs.
  const uint64_t bits = WithWideVectors([numbers] {
    using Vector [[gnu::vector_size(32)]] = uint64_t;
    Vector lanes = {};
    size_t i = 0;
#pragma GCC unroll 4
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
  entry.set_width(1);
  entry.set_count(entry.count() + static_cast<uint32_t>(numbers.size()));
  std::string& packed = *entry.mutable_packed();
  packed.reserve(numbers.size() * bytes);
  char block[kBlockBytes];
  for (size_t first = 0; first < numbers.size(); first += kPackedBlock) {
    packed.append(block,
                  pack(numbers.subspan(first, kPackedBlock), block) - block);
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
  const size_t before = entry.number_bytes();
  const size_t bytes = std::max<size_t>(before, BytesToHold(numbers));
  if (bytes > before) {
    std::string& packed = *entry.mutable_packed();
    const std::string narrow = packed;
    packed.clear();
    for (size_t at = 0; at < narrow.size(); at += before) {
      const bool negative = (narrow[at + before - 1] & 0x80) != 0;
      packed.append(narrow, at, before)
          .append(bytes - before, negative ? '\xff' : '\0');
    }
  }
  std::string& present = *entry.mutable_present();
  PackBlocks(numbers, bytes, entry, [bytes, &present](auto block, char* to) {
    const uint64_t* const x = block.data();
    uint64_t pairs = NonZeroPairs(block);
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
    const size_t blocks = (count + kPackedBlock - 1) / kPackedBlock;
    if (count % 2 != 0 || present.size() != 8 * blocks) return false;
    for (size_t i = 0; i < blocks; ++i) {
      const uint64_t pairs = LoadWord(&present[8 * i]);
      if (i * kPackedBlock + size_t{2} * std::bit_width(pairs) > count) {
        return false;
      }
      stored += size_t{2} * std::popcount(pairs);
    }
  }
  return entry.width() == 1 && entry.words().empty() &&
         entry.number_bytes() <= 8 &&
         entry.packed().size() == stored * entry.number_bytes();
}

void AddLowBytes(const char* from, uint32_t bytes, bool subtract,
                 absl::Span<uint64_t> sums) {
  size_t i = 0;
#if defined(__x86_64__)
  if (HasAvx2()) i = AddLowBytesAvx2(from, bytes, subtract, sums);
#endif
  for (; i < sums.size(); ++i) {
    const uint64_t number = SignExtend(LoadWord(from + i * bytes), bytes);
    sums[i] += subtract ? -number : number;
  }
}

void AddPacked(const v1::Tally::Entry& entry, uint64_t* sums) {
  WithNumberBytes(entry.number_bytes(), [&entry, sums](auto bytes) {
    const char* from = entry.packed().data();
    const char* end = from + entry.packed().size();
    char tail[2 * kBlockBytes] = {};  // A copy that may be read past its end.
    const auto next = [&from, bytes] {
      return SignExtend(LoadWord(std::exchange(from, from + bytes)), bytes);
    };
    for (size_t first = 0; first < entry.count(); first += kPackedBlock) {
      if (std::cmp_less(end - from, kBlockBytes)) {
        std::copy(from, end, tail);
        from = tail;
        end = std::end(tail);
      }
      uint64_t* const sum = sums + first;
      if (entry.present().empty()) {
        const size_t count = std::min(kPackedBlock, entry.count() - first);
        AddLowBytes(from, bytes, /*subtract=*/false, {sum, count});
        from += count * bytes;
        continue;
      }
      uint64_t pairs = LoadWord(&entry.present()[first / kPackedBlock * 8]);
      for (; pairs != 0; pairs &= pairs - 1) {
        uint64_t* const pair = sum + size_t{2} * std::countr_zero(pairs);
        pair[0] += next();
        pair[1] += next();
      }
    }
  });
}

}  // namespace parley
