#include "client/privacy/dp_update.h"

#include <algorithm>
#include <cmath>

#include "common/kernels/kernels.h"

namespace parley {
namespace {

template <typename T>
bool SubtractNumbers(absl::Span<const T> base, absl::Span<T> trained) {
  return KernelsFor<T>().subtract(std::ssize(base), base.data(),
                                  trained.data());
}

template <typename T>
void ClipNumbers(double clip_norm, absl::Span<T> update) {
  // Dividing by this keeps the squares from overflowing.
  double largest = clip_norm;
  for (const T number : update) {
    largest = std::max<double>(largest, std::abs(number));
  }
  double squares = 0;
  for (const T number : update) {
    const double scaled = number / largest;
    squares += scaled * scaled;
  }
  // The margin covers the rounding to float, and that of the sum.
  const double limit =
      clip_norm * (1 - 0x1p-22 - 0x1p-52 * static_cast<double>(update.size()));
  const double allowed = limit / std::sqrt(squares);  // For `largest`.
  if (largest <= allowed) return;
  for (T& number : update) number = static_cast<T>(number / largest * allowed);
}

}  // namespace

bool SubtractOrZero(const ParameterVector& base, ParameterVector& trained) {
  const bool finite =
      base.dtype() == DType::kFloat32
          ? SubtractNumbers(base.As<float>(), trained.As<float>())
          : SubtractNumbers(base.As<double>(), trained.As<double>());
  if (!finite) std::fill_n(trained.data(), trained.bytes(), 0);
  return finite;
}

void ClipUpdate(double clip_norm, ParameterVector& update) {
  if (!update.AllFinite()) {
    std::fill_n(update.data(), update.bytes(), 0);
  } else if (update.dtype() == DType::kFloat32) {
    ClipNumbers(clip_norm, update.As<float>());
  } else {
    ClipNumbers(clip_norm, update.As<double>());
  }
}

void AddUpdateNoise(const GaussianMechanism& mechanism, KeyStream& random,
                    ParameterVector& update) {
  if (update.dtype() == DType::kFloat32) {
    AddNoise(mechanism, random, update.As<float>());
  } else {
    AddNoise(mechanism, random, update.As<double>());
  }
}

void SetCopyTensors(const ParameterSpec& spec, const ParameterVector* values,
                    ParameterVector& update) {
  const size_t width = SizeOf(spec.dtype());
  for (size_t i = 0; i < spec.tensors().size(); ++i) {
    if (spec.tensors()[i].merge != MergeRule::kCopy) continue;
    const size_t begin = spec.offset(i) * width;
    const size_t bytes = spec.tensors()[i].elements() * width;
    if (values == nullptr) {
      std::fill_n(update.data() + begin, bytes, 0);
    } else {
      std::copy_n(values->data() + begin, bytes, update.data() + begin);
    }
  }
}

}  // namespace parley
