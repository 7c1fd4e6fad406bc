// Named arrays of integers that add up exactly across clients, in any order.
#ifndef PARLEY_COMMON_PRIVACY_TALLY_H_
#define PARLEY_COMMON_PRIVACY_TALLY_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "common/measures/exact_sum.h"
#include "parley/v1/privacy.pb.h"

namespace parley {

// SCAFFOLD's entry: the weight of a client that has no control variate yet.
inline constexpr char kNewWeightEntry[] = "new_weight";
// The entry that Task.sum_bytes is about.
inline constexpr char kSumsEntry[] = "sums";

// Negates a two's complement number whose lowest word comes first.
void NegateWords(absl::Span<uint64_t> number);

// The names and sizes of the entries are public even in a secure sum, so they
// must not depend on a client's data. A sum keeps only the entries that all its
// terms have. Thread-compatible.
class Tally {
 public:
  // An array of numbers modulo 2^(64·width).
  struct Entry {
    uint32_t width = 1;
    std::vector<uint64_t> words;
    // If it is less than 8, `width` is 1, and only so many low bytes of each
    // number are masked and sent.
    uint32_t bytes = 8;

    // These two require as many words as the entry has.
    void Add(absl::Span<const uint64_t> other);
    void Subtract(absl::Span<const uint64_t> other);
    bool operator==(const Entry&) const = default;
  };
  using Entries = std::map<std::string, Entry, std::less<>>;

  // Returns InvalidArgument if the message is malformed.
  static absl::StatusOr<Tally> FromProto(const v1::Tally& message);
  v1::Tally ToProto() const;

  // Counts take 8 bytes each and may be negative. The getters return nothing if
  // there is no entry of that name and kind; callers must check the size.
  void SetCounts(absl::string_view name, absl::Span<const int64_t> counts);
  std::vector<int64_t> Counts(absl::string_view name) const;

  // Real numbers take 280 bytes each, and must be finite.
  void SetReals(absl::string_view name, absl::Span<const ExactSum> reals);
  std::vector<ExactSum> Reals(absl::string_view name) const;

  // Adds `other`, and drops the entries that it lacks or has in another size.
  void Add(const Tally& other);
  // Does the same, or returns the error of FromProto and changes nothing.
  absl::Status Add(const v1::Tally& other);

  Entries& entries() { return entries_; }
  const Entries& entries() const { return entries_; }
  bool operator==(const Tally&) const = default;

 private:
  Entries entries_;
};

// An answer to a private survey, before it gets its noise.
struct ExactCounts {
  Tally counts;  // In units of 1 / kCountScale.
  // One protected unit changes all counts together by at most this norm, in
  // whole counts. It depends only on the question.
  double clip_norm = 1;
};

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_TALLY_H_
