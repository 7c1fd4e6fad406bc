// The loops index pointers, because the bounds checks of absl::Span would keep
// the compiler from vectorising them.
#include "client/gossip/vectors.h"

#include <algorithm>
#include <cstring>
#include <vector>

#include "common/wire/checksum.h"

namespace parley {
namespace {

template <typename F>
auto ForDType(DType dtype, F f) {
  return dtype == DType::kFloat32 ? f(float{}) : f(double{});
}

}  // namespace

void SetZero(ParameterVector* y) {
  if (y->bytes() > 0) std::memset(y->data(), 0, y->bytes());
}

void CopyInto(const ParameterVector& x, ParameterVector* y) {
  const int64_t bytes = std::min(x.bytes(), y->bytes());
  if (bytes > 0) std::memcpy(y->data(), x.data(), bytes);
}

void AddScaled(double w, const ParameterVector& x, ParameterVector* y) {
  ForDType(x.dtype(), [&](auto zero) {
    using T = decltype(zero);
    KernelsFor<T>().axpy(x.elements(), static_cast<T>(w), x.As<T>().data(),
                         y->As<T>().data());
  });
}

void AddDifference(double w, const ParameterVector& a, const ParameterVector& b,
                   ParameterVector* y) {
  ForDType(a.dtype(), [&](auto zero) {
    using T = decltype(zero);
    KernelsFor<T>().add_difference(a.elements(), static_cast<T>(w),
                                   a.As<T>().data(), b.As<T>().data(),
                                   y->As<T>().data());
  });
}

void ScaleInto(double w, const ParameterVector& x, ParameterVector* y) {
  if (w == 1) return CopyInto(x, y);
  ForDType(x.dtype(), [&](auto zero) {
    using T = decltype(zero);
    const T factor = static_cast<T>(w);
    const T* const from = x.As<T>().data();
    T* const to = y->As<T>().data();
    const int64_t n = y->elements();
    for (int64_t i = 0; i < n; ++i) to[i] = factor * from[i];
  });
}

void AddUp(const ParameterVector& a, const ParameterVector& b,
           const ParameterVector& c, ParameterVector* y) {
  ForDType(a.dtype(), [&](auto zero) {
    using T = decltype(zero);
    const T* const p = a.As<T>().data();
    const T* const q = b.As<T>().data();
    const T* const r = c.As<T>().data();
    T* const to = y->As<T>().data();
    const int64_t n = y->elements();
    for (int64_t i = 0; i < n; ++i) to[i] = (p[i] + q[i]) + r[i];
  });
}

void ScaleBy(double w, ParameterVector* y) {
  ForDType(y->dtype(), [&](auto zero) {
    using T = decltype(zero);
    KernelsFor<T>().scale(y->elements(), static_cast<T>(w), y->As<T>().data());
  });
}

void SumInto(const ParameterVector& a, const ParameterVector& b,
             ParameterVector* y) {
  ForDType(a.dtype(), [&](auto zero) {
    using T = decltype(zero);
    const T* const p = a.As<T>().data();
    const T* const q = b.As<T>().data();
    T* const to = y->As<T>().data();
    const int64_t n = y->elements();
    for (int64_t i = 0; i < n; ++i) to[i] = p[i] + q[i];
  });
}

double ScaleAndSubtract(double w, const ParameterVector& x,
                        ParameterVector* y) {
  return ForDType(x.dtype(), [&](auto zero) {
    using T = decltype(zero);
    const Kernels<T>& kernels = KernelsFor<T>();
    double sum = 0;
    for (int64_t at = 0; at < x.elements(); at += kCachedElements) {
      const int64_t n = std::min(kCachedElements, x.elements() - at);
      T* const block = y->As<T>().data() + at;
      kernels.scale(n, static_cast<T>(w), block);
      kernels.axpy(n, T{-1}, x.As<T>().data() + at, block);
      sum += kernels.sum(n, block);
    }
    return sum;
  });
}

double ReapplyChange(const ParameterVector& x, ParameterVector* y) {
  return ForDType(x.dtype(), [&](auto zero) {
    using T = decltype(zero);
    return ReapplyChange(x.elements(), x.As<T>().data(), y->As<T>().data());
  });
}

MeanSummary MoveToMean(double w, const ParameterVector& x,
                       ParameterVector* total, ParameterVector* result,
                       ParameterVector* copy) {
  ChangeSums sums;
  ChecksumStream hash;
  ForDType(x.dtype(), [&](auto zero) {
    using T = decltype(zero);
    const StreamCopy fill = CopyToFill(x.bytes());
    alignas(64) T block[kCachedElements];
    for (int64_t at = 0; at < x.elements(); at += kCachedElements) {
      const int64_t n = std::min(kCachedElements, x.elements() - at);
      MoveToMean(n, static_cast<T>(w), x.As<T>().data() + at,
                 total->As<T>().data() + at, block, &sums);
      const char* const bytes = reinterpret_cast<const char*>(block);
      hash.Add({bytes, n * sizeof(T)});
      fill(n * sizeof(T), bytes, result->data() + at * sizeof(T));
      if (copy != result)
        fill(n * sizeof(T), bytes, copy->data() + at * sizeof(T));
    }
  });
  return {sums, hash.Value()};
}

void AddParts(const ParameterVector& own, int64_t begin, int64_t end,
              const ParameterVector& others, absl::Span<const int64_t> offsets,
              ParameterVector* total) {
  ForDType(own.dtype(), [&](auto zero) {
    using T = decltype(zero);
    std::vector<const T*> parts = {own.As<T>().data() + begin};
    for (const int64_t at : offsets)
      parts.push_back(others.As<T>().data() + at);
    AddParts(end - begin, parts.data(), static_cast<int>(parts.size()),
             total->As<T>().data() + begin);
  });
}

void AddRange(const ParameterVector& x, int64_t begin, int64_t end,
              ParameterVector* y, int64_t to_begin) {
  ForDType(x.dtype(), [&](auto zero) {
    using T = decltype(zero);
    KernelsFor<T>().axpy(end - begin, T{1}, x.As<T>().data() + begin,
                         y->As<T>().data() + to_begin);
  });
}

void ScaleRange(double w, ElementRange range, ParameterVector* y) {
  if (w == 1) return;
  ForDType(y->dtype(), [&](auto zero) {
    using T = decltype(zero);
    KernelsFor<T>().scale(range.end - range.begin, static_cast<T>(w),
                          y->As<T>().data() + range.begin);
  });
}

void CopyRange(const ParameterVector& x, int64_t begin, int64_t end,
               ParameterVector* y, int64_t to_begin) {
  const int64_t size = static_cast<int64_t>(SizeOf(x.dtype()));
  if (end <= begin) return;
  std::memcpy(y->data() + to_begin * size, x.data() + begin * size,
              (end - begin) * size);
}

bool SubtractRounded(double w, const ParameterVector& x, ParameterVector* y) {
  return ForDType(x.dtype(), [&](auto zero) {
    using T = decltype(zero);
    const T factor = static_cast<T>(w);
    const T* const from = x.As<T>().data();
    T* const to = y->As<T>().data();
    const int64_t n = y->elements();
    if (w == 1) return KernelsFor<T>().subtract(n, from, to);
    const bool finite = y->AllFinite();
    for (int64_t i = 0; i < n; ++i) to[i] -= factor * from[i];
    return finite;
  });
}

Comparison Compare(double v, const ParameterVector& a, double w,
                   const ParameterVector& b) {
  return ForDType(a.dtype(), [&](auto zero) {
    using T = decltype(zero);
    return KernelsFor<T>().compare(a.elements(), v, a.As<T>().data(), w,
                                   b.As<T>().data());
  });
}

double SumOf(const ParameterVector& x) {
  return ForDType(x.dtype(), [&](auto zero) {
    using T = decltype(zero);
    return KernelsFor<T>().sum(x.elements(), x.As<T>().data());
  });
}

}  // namespace parley
