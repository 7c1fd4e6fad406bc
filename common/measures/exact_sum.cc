#include "common/measures/exact_sum.h"

#include <bit>
#include <cmath>
#include <limits>

#include "absl/status/status.h"

namespace parley {
namespace {

constexpr int64_t kBase = int64_t{1} << 32;
constexpr int kLowest = -1074;  // exponent of the smallest double's one bit
// Each adds less than 2^32 to a digit, which has room for 2^63.
constexpr int64_t kMostUncarried = int64_t{1} << 29;

}  // namespace

void ExactSum::Add(double x) {
  if (!std::isfinite(x)) {
    finite_ = false;
    return;
  }
  const uint64_t bits = std::bit_cast<uint64_t>(x);
  const int exponent = static_cast<int>(bits >> 52 & 0x7FF);
  uint64_t mantissa = bits & ((uint64_t{1} << 52) - 1);
  if (exponent > 0) mantissa |= uint64_t{1} << 52;
  if (mantissa == 0) return;
  const unsigned place = exponent > 0 ? exponent - 1 : 0;  // of its last bit
  const uint64_t low = mantissa << place % 32;
  const uint64_t high = mantissa >> (32 - place % 32);
  const int64_t sign = std::bit_cast<int64_t>(bits) >> 63 | 1;
  int64_t* const digit = &digits_[place / 32];
  digit[0] += sign * static_cast<int64_t>(low & (kBase - 1));
  digit[1] += sign * static_cast<int64_t>(high & (kBase - 1));
  digit[2] += sign * static_cast<int64_t>(high >> 32);
  if (++uncarried_ >= kMostUncarried) {
    Carry(digits_);
    uncarried_ = 0;
  }
}

void ExactSum::AddProduct(double a, double b) {
  const double product = a * b;
  Add(product);
  if (std::isfinite(product)) Add(std::fma(a, b, -product));
}

void ExactSum::Merge(const ExactSum& other) {
  Digits digits = other.digits_;
  Carry(digits);
  Carry(digits_);
  uncarried_ = 0;
  for (int i = 0; i < kDigits; ++i) digits_[i] += digits[i];
  Carry(digits_);
  finite_ = finite_ && other.finite_;
}

void ExactSum::Carry(Digits& digits) {
  for (int i = 0; i + 1 < kDigits; ++i) {
    const int64_t carry = digits[i] >> 32;  // rounds down
    digits[i] -= carry * kBase;
    digits[i + 1] += carry;
  }
}

bool ExactSum::Magnitude(Digits& digits) const {
  digits = digits_;
  Carry(digits);
  if (digits.back() >= 0) return false;
  for (int64_t& digit : digits) digit = -digit;
  Carry(digits);
  return true;
}

double ExactSum::ToDouble() const {
  if (!finite_) return std::numeric_limits<double>::quiet_NaN();
  Digits digits;
  const bool negative = Magnitude(digits);
  double sum = 0;
  for (int i = 0; i < kDigits; ++i) {  // the small ones first
    if (digits[i] == 0) continue;
    sum += std::ldexp(static_cast<double>(digits[i]), 32 * i + kLowest);
  }
  return negative ? -sum : sum;
}

v1::ExactSum ExactSum::ToProto() const {
  v1::ExactSum message;
  message.set_not_finite(!finite_);
  if (!finite_) return message;
  Digits digits;
  message.set_negative(Magnitude(digits));
  int first = 0, end = kDigits;
  while (end > 0 && digits[end - 1] == 0) --end;
  while (first < end && digits[first] == 0) ++first;
  message.set_first(first);
  for (int i = first; i < end; ++i) {
    message.add_digit(static_cast<uint32_t>(digits[i]));
  }
  return message;
}

absl::StatusOr<ExactSum> ExactSum::FromProto(const v1::ExactSum& message) {
  ExactSum sum;
  sum.finite_ = !message.not_finite();
  if (message.first() > kDigits ||
      message.digit_size() > kDigits - static_cast<int>(message.first())) {
    return absl::InvalidArgumentError(
        "malformed evaluation results (is the client a different Parley "
        "version?): a sum has too many digits");
  }
  for (int i = 0; i < message.digit_size(); ++i) {
    const auto digit = static_cast<int64_t>(message.digit(i));
    sum.digits_[message.first() + i] = message.negative() ? -digit : digit;
  }
  return sum;
}

}  // namespace parley
