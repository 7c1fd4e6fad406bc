// A sum without rounding, whose result is independent of the order of terms.
#ifndef PARLEY_COMMON_MEASURES_EXACT_SUM_H_
#define PARLEY_COMMON_MEASURES_EXACT_SUM_H_

#include <array>
#include <cstdint>

#include "absl/status/statusor.h"
#include "parley/v1/measures.pb.h"

namespace parley {

// Keeps every bit of a double's range (Neal 2015, "Fast exact summation using
// small and large superaccumulators"). Supports up to 2^30 merges and any
// number of terms.
class ExactSum {
 public:
  void Add(double x);
  // Adds a·b exactly, except for bits below 2^-1074.
  void AddProduct(double a, double b);
  void Merge(const ExactSum& other);

  // Returns the nearest double or its neighbour, or NaN if any term was not
  // finite.
  double ToDouble() const;

  v1::ExactSum ToProto() const;
  static absl::StatusOr<ExactSum> FromProto(const v1::ExactSum& message);

 private:
  // The value is Σ digits[i] · 2^(32·i − 1074). One double needs up to 66
  // digits; the others absorb carries.
  static constexpr int kDigits = 70;
  using Digits = std::array<int64_t, kDigits>;

  // Brings all digits except the highest into 0..2^32 − 1.
  static void Carry(Digits& digits);
  // Sets `digits` to the absolute value. Returns whether the sum is negative.
  bool Magnitude(Digits& digits) const;

  Digits digits_ = {};
  int64_t uncarried_ = 0;  // terms since the last Carry
  bool finite_ = true;
};

}  // namespace parley

#endif  // PARLEY_COMMON_MEASURES_EXACT_SUM_H_
