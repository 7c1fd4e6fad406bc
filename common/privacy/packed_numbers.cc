#include "common/privacy/packed_numbers.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <string>
#include <utility>
#include <vector>

#include "common/base/uninitialized.h"
#include "common/kernels/wide_vectors.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

namespace parley {
namespace {

// Whole words are read and written, so they may overlap a block's end.
constexpr size_t kOverlapBytes = 16;
constexpr size_t kBlockBytes = 8 * kPackedBlock + kOverlapBytes;
// The CPU's own prefetcher stops at each page boundary.
constexpr size_t kPrefetchBytes = 2048;

uint64_t LoadWord(const char* from) {
  uint64_t word;
  std::memcpy(&word, from, sizeof word);
  return word;
}

uint64_t LowBytesMask(size_t bytes) { return ~uint64_t{0} >> (64 - 8 * bytes); }

#if defined(__x86_64__)
// Does the work of Combine from the sum `i` on, and returns the first one that
// is left. It reads up to 16 bytes before and after their numbers.
template <typename Operation>
[[gnu::target("avx2"), gnu::flatten]] size_t CombineAvx2(
    const char* from, size_t bytes, size_t i, absl::Span<uint64_t> sums,
    Operation operation) {
  using Vector [[gnu::vector_size(32)]] = uint64_t;
  // One load has two numbers at the end of its lower half, and two at the start
  // of its upper half. An index of 0xff chooses a zero.
  const Vector starts = {16 - 2 * bytes, 16 - bytes, 0, bytes};
  const Vector order =
      (starts * 0x0101010101010101 + 0x0706050403020100) | ~LowBytesMask(bytes);
  for (; i + 8 <= sums.size(); i += 8) {
    __builtin_prefetch(sums.data() + i + kPrefetchBytes / 8);
#pragma GCC unroll 2
    for (size_t half = 0; half < 8; half += 4) {
      __m256i x;
      Vector sum;
      std::memcpy(&x, from + (i + half + 2) * bytes - 16, sizeof x);
      std::memcpy(&sum, sums.data() + i + half, sizeof sum);
      operation(sum, reinterpret_cast<Vector>(_mm256_shuffle_epi8(
                         x, reinterpret_cast<__m256i>(order))));
      std::memcpy(sums.data() + i + half, &sum, sizeof sum);
    }
  }
  return i;
}

// Stores the low bytes of a multiple of four numbers, and returns it.
[[gnu::target("avx2")]] size_t StoreLowBytesAvx2(
    absl::Span<const uint64_t> numbers, size_t bytes, char* to) {
  char indices[16] = {};
  for (size_t i = 0; i < 2 * bytes; ++i) {
    indices[i] = static_cast<char>(i < bytes ? i : i - bytes + 8);
  }
  const __m256i order =
      _mm256_broadcastsi128_si256(std::bit_cast<__m128i>(indices));
  size_t i = 0;
#pragma GCC unroll 2
  for (__m256i x; i + 4 <= numbers.size(); i += 4, to += 4 * bytes) {
    __builtin_prefetch(to + kPrefetchBytes);
    std::memcpy(&x, numbers.data() + i, sizeof x);
    x = _mm256_shuffle_epi8(x, order);
    _mm_storeu_si128(reinterpret_cast<__m128i_u*>(to),
                     _mm256_castsi256_si128(x));
    _mm_storeu_si128(reinterpret_cast<__m128i_u*>(to + 2 * bytes),
                     _mm256_extracti128_si256(x, 1));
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

// Calls operation(sum, number) with an unsigned number of `bytes` bytes for
// each sum. Both arguments may be vectors.
template <typename Operation>
void Combine(const char* from, size_t bytes, absl::Span<uint64_t> sums,
             Operation operation) {
  size_t i = 0;
#if defined(__x86_64__)
  // So many numbers at either end keep the wide loads within the array. The
  // first margin is rounded up to a vector, which keeps the sums aligned.
  const size_t margin = (sizeof(__m128i) - 1) / bytes - 1;
  if (HasAvx2() && sums.size() >= 2 * margin + 8) {
    for (; i < (margin + 3) / 4 * 4; ++i) {
      operation(sums[i], LoadWord(from + i * bytes) & LowBytesMask(bytes));
    }
    i = CombineAvx2(from, bytes, i, sums.first(sums.size() - margin),
                    operation);
  }
#endif
  for (; i * bytes + sizeof(uint64_t) <= sums.size() * bytes; ++i) {
    operation(sums[i], LoadWord(from + i * bytes) & LowBytesMask(bytes));
  }
  for (; i < sums.size(); ++i) {
    uint64_t number = 0;
    std::memcpy(&number, from + i * bytes, bytes);
    operation(sums[i], number);
  }
}

void AddSigned(const char* from, size_t bytes, absl::Span<uint64_t> sums) {
  const uint64_t sign = uint64_t{1} << (8 * bytes - 1);
  Combine(from, bytes, sums,
          [sign](auto& sum, const auto& x) { sum += (x ^ sign) - sign; });
}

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

// Adds the pairs that `present` lists to a block of sums, and returns their
// end.
const char* AddPairs(const char* from, size_t bytes, uint64_t present,
                     uint64_t* sums) {
  using Pair [[gnu::vector_size(16)]] = uint64_t;
  const uint64_t sign = uint64_t{1} << (8 * bytes - 1);
#pragma GCC unroll 16
  for (size_t i = 0; i < kPackedBlock; i += 8) {
    __builtin_prefetch(sums + i + kPrefetchBytes / 8);
  }
  for (Pair sum; present != 0; present &= present - 1, from += 2 * bytes) {
    uint64_t* const at = sums + size_t{2} * std::countr_zero(present);
    const Pair x = {LoadWord(from), LoadWord(from + bytes)};
    std::memcpy(&sum, at, sizeof sum);
    sum += ((x & (2 * sign - 1)) ^ sign) - sign;
    std::memcpy(at, &sum, sizeof sum);
  }
  return from;
}

void AppendLowBytes(absl::Span<const uint64_t> numbers,
                    v1::Tally::Entry& entry) {
  std::string& packed = *entry.mutable_packed();
  const size_t bytes = entry.number_bytes(), before = packed.size();
  ResizeUninitialized(packed, before + numbers.size() * bytes + kOverlapBytes);
  char* const to = packed.data() + before;
  size_t i = 0;
#if defined(__x86_64__)
  if (HasAvx2()) i = StoreLowBytesAvx2(numbers, bytes, to);
#endif
  for (; i < numbers.size(); ++i) {
    std::memcpy(to + i * bytes, numbers.data() + i, sizeof(uint64_t));
  }
  packed.resize(packed.size() - kOverlapBytes);
}

// Gives the entry's numbers at least so many bytes.
void WidenTo(uint32_t bytes, v1::Tally::Entry& entry) {
  const uint32_t before = entry.number_bytes();
  if (bytes <= before) return;
  entry.set_number_bytes(bytes);
  std::string& packed = *entry.mutable_packed();
  if (before == 0) return;
  std::vector<uint64_t> numbers(packed.size() / before);
  AddSigned(packed.data(), before, absl::MakeSpan(numbers));
  packed.clear();
  AppendLowBytes(numbers, entry);
}

}  // namespace

void SignExtend(absl::Span<uint64_t> numbers, uint32_t bytes) {
  WithWideVectors([=] {
    using Vector [[gnu::vector_size(32)]] = uint64_t;
    const uint64_t sign = uint64_t{1} << (8 * bytes - 1);
    uint64_t* at = numbers.begin();
    for (Vector x; numbers.end() - at >= 4; at += 4) {
      std::memcpy(&x, at, sizeof x);
      x = ((x & (2 * sign - 1)) ^ sign) - sign;
      std::memcpy(at, &x, sizeof x);
    }
    for (; at < numbers.end(); ++at) *at = SignExtend(*at, bytes);
  });
}

void PackLowBytes(absl::Span<const uint64_t> numbers, uint32_t bytes,
                  v1::Tally::Entry& entry) {
  entry.set_width(1);
  entry.set_count(entry.count() + static_cast<uint32_t>(numbers.size()));
  WidenTo(bytes, entry);
  AppendLowBytes(numbers, entry);
}

void PackNonZeroAndClear(absl::Span<uint64_t> numbers,
                         v1::Tally::Entry& entry) {
  entry.set_width(1);
  entry.set_count(entry.count() + static_cast<uint32_t>(numbers.size()));
  WidenTo(1, entry);
  constexpr size_t kBlocks = 16;  // They stay in the first-level cache.
  while (!numbers.empty()) {
    uint64_t present[kBlocks];
    alignas(32) uint64_t gathered[kBlocks * kPackedBlock];
    size_t blocks = 0, count = 0;
    for (; blocks < kBlocks && !numbers.empty(); ++blocks) {
      const absl::Span<uint64_t> block = numbers.subspan(0, kPackedBlock);
      numbers.remove_prefix(block.size());
      present[blocks] = NonZeroPairs(block);
      for (uint64_t left = present[blocks]; left != 0; left &= left - 1) {
        uint64_t* const pair =
            block.data() + size_t{2} * std::countr_zero(left);
        std::memcpy(gathered + count, pair, 2 * sizeof *pair);
        std::memset(pair, 0, 2 * sizeof *pair);
        count += 2;
      }
    }
    entry.mutable_present()->append(reinterpret_cast<const char*>(present),
                                    blocks * sizeof *present);
    WidenTo(BytesToHold({gathered, count}), entry);
    AppendLowBytes({gathered, count}, entry);
  }
}

bool IsValidPacking(const v1::Tally::Entry& entry) {
  const std::string& present = entry.present();
  const size_t count = entry.count();
  size_t stored = present.empty() ? count : 0;
  if (!present.empty()) {
    const size_t blocks = (count + kPackedBlock - 1) / kPackedBlock;
    if (count % 2 != 0 || present.size() != 8 * blocks) return false;
    const uint64_t last = LoadWord(&present[present.size() - 8]);
    if ((blocks - 1) * kPackedBlock + size_t{2} * std::bit_width(last) >
        count) {
      return false;
    }
    stored = WithWideVectors([&present] {  // AVX2 implies POPCNT.
      size_t pairs = 0;
      for (size_t at = 0; at < present.size(); at += 8) {
        pairs += std::popcount(LoadWord(&present[at]));
      }
      return 2 * pairs;
    });
  }
  return entry.width() == 1 && entry.words().empty() &&
         entry.number_bytes() <= 8 &&
         entry.packed().size() == stored * entry.number_bytes();
}

void AddUnsigned(const char* from, uint32_t bytes, bool subtract,
                 absl::Span<uint64_t> sums) {
  if (subtract) {
    Combine(from, bytes, sums, [](auto& sum, const auto& x) { sum -= x; });
  } else {
    Combine(from, bytes, sums, [](auto& sum, const auto& x) { sum += x; });
  }
}

void AddPacked(const v1::Tally::Entry& entry, uint64_t* sums) {
  const uint32_t bytes = entry.number_bytes();
  const char* from = entry.packed().data();
  if (entry.present().empty()) {
    return AddSigned(from, bytes, {sums, entry.count()});
  }
  const char* end = from + entry.packed().size();
  char tail[2 * kBlockBytes] = {};  // A copy that may be read past its end.
  for (size_t first = 0; first < entry.count(); first += kPackedBlock) {
    if (std::cmp_less(end - from, kBlockBytes)) {
      std::copy(from, end, tail);
      from = tail;
      end = std::end(tail);
    }
    from = AddPairs(from, bytes,
                    LoadWord(&entry.present()[first / kPackedBlock * 8]),
                    sums + first);
  }
}

}  // namespace parley
