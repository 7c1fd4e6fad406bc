// The packed form of a tally's entry, which FORMAT.md specifies.
#ifndef PARLEY_COMMON_PRIVACY_PACKED_NUMBERS_H_
#define PARLEY_COMMON_PRIVACY_PACKED_NUMBERS_H_

#include <cstdint>

#include "absl/types/span.h"
#include "parley/v1/privacy.pb.h"

namespace parley {

// Numbers are packed in blocks, each of which has one word in `present`.
inline constexpr size_t kPackedBlock = 128;

// Returns the two's complement number in the lowest `bytes` bytes, of 1 to 8.
inline uint64_t SignExtend(uint64_t number, uint32_t bytes) {
  const uint32_t unused = 64 - 8 * bytes;
  return static_cast<uint64_t>(static_cast<int64_t>(number << unused) >>
                               unused);
}

// Does the same to each number.
void SignExtend(absl::Span<uint64_t> numbers, uint32_t bytes);

// Returns the words that an entry has once it is unpacked.
inline size_t WordsIn(const v1::Tally::Entry& entry) {
  return entry.number_bytes() > 0 ? entry.count() : entry.words().size();
}

// Stores the lowest `bytes` bytes of each number.
void PackLowBytes(absl::Span<const uint64_t> numbers, uint32_t bytes,
                  v1::Tally::Entry& entry);

// Appends an even count of numbers, omitting pairs of zeros and widening the
// entry if needed. The entry must hold whole blocks.
void PackNonZeroAndClear(absl::Span<uint64_t> numbers, v1::Tally::Entry& entry);

// Returns whether the fields of a packed entry fit together.
bool IsValidPacking(const v1::Tally::Entry& entry);

// Adds or subtracts one unsigned number of `bytes` bytes for each sum.
void AddUnsigned(const char* from, uint32_t bytes, bool subtract,
                 absl::Span<uint64_t> sums);

// Adds the numbers of a valid packed entry to as many sums.
void AddPacked(const v1::Tally::Entry& entry, uint64_t* sums);

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_PACKED_NUMBERS_H_
