#include "common/files/number_type.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <iterator>
#include <limits>

namespace parley {
namespace {

// IEEE 754's binary16.
struct Half {
  uint16_t bits;

  operator double() const {
    const int exponent = (bits >> 10) & 31;
    const int fraction = bits & 1023;
    double x;
    if (exponent == 31) {
      x = fraction == 0 ? std::numeric_limits<double>::infinity()
                        : std::numeric_limits<double>::quiet_NaN();
    } else {
      x = std::ldexp(exponent == 0 ? fraction : fraction + 1024,
                     std::max(exponent, 1) - 25);
    }
    return (bits >> 15) == 0 ? x : -x;
  }
};

// The upper half of a float32.
struct Brain {
  uint16_t bits;

  operator double() const {
    return std::bit_cast<float>(static_cast<uint32_t>(bits) << 16);
  }
};

template <typename From, typename To>
void Convert(const char* in, int64_t elements, To* out) {
  for (int64_t i = 0; i < elements; ++i) {
    From x;
    std::memcpy(&x, in + i * sizeof(From), sizeof(From));
    out[i] = static_cast<To>(x);
  }
}

template <typename From>
constexpr NumberType Entry(absl::string_view name, absl::string_view npy,
                           absl::string_view safetensors, DType dtype,
                           bool whole) {
  return {.name = name,
          .npy = npy,
          .safetensors = safetensors,
          .size = sizeof(From),
          .dtype = dtype,
          .whole = whole,
          .to_float = &Convert<From, float>,
          .to_double = &Convert<From, double>};
}

constexpr DType k32 = DType::kFloat32;

// A bool is a byte, 0 or 1.
constexpr NumberType kTypes[] = {
    Entry<float>("float32", "<f4", "F32", k32, false),
    Entry<double>("float64", "<f8", "F64", DType::kFloat64, false),
    Entry<Half>("float16", "<f2", "F16", k32, false),
    // NumPy has none.
    Entry<Brain>("bfloat16", "bfloat16", "BF16", k32, false),
    Entry<int64_t>("int64", "<i8", "I64", k32, true),
    Entry<int32_t>("int32", "<i4", "I32", k32, true),
    Entry<int16_t>("int16", "<i2", "I16", k32, true),
    Entry<int8_t>("int8", "|i1", "I8", k32, true),
    Entry<uint64_t>("uint64", "<u8", "U64", k32, true),
    Entry<uint32_t>("uint32", "<u4", "U32", k32, true),
    Entry<uint16_t>("uint16", "<u2", "U16", k32, true),
    Entry<uint8_t>("uint8", "|u1", "U8", k32, true),
    Entry<uint8_t>("bool", "|b1", "BOOL", k32, true),
};

const NumberType* Find(absl::string_view NumberType::*format,
                       absl::string_view name) {
  const auto* const found =
      std::find_if(std::begin(kTypes), std::end(kTypes),
                   [&](const NumberType& t) { return t.*format == name; });
  return found == std::end(kTypes) ? nullptr : found;
}

}  // namespace

const NumberType* FindNpyType(absl::string_view npy) {
  return Find(&NumberType::npy, npy);
}

const NumberType* FindSafetensorsType(absl::string_view safetensors) {
  return Find(&NumberType::safetensors, safetensors);
}

}  // namespace parley
