// The kernels, written once; kernels_<isa>.cc compile this for each instruction
// set. Everything but the table has internal linkage, and no function of the
// standard library is used that the linker could share.
//
// Elementwise kernels treat every element alike wherever it lies, so that a
// range may be split anywhere: multiply-adds are explicit (Fma), never left to
// the compiler. Reductions go in an order that depends on the length alone,
// not on alignment.

#define EIGEN_NO_DEBUG
#define EIGEN_DONT_PARALLELIZE

#if defined(__x86_64__)
#include <immintrin.h>
#endif

#include <Eigen/Core>
#include <cstddef>
#include <cstdint>

#include "common/kernels/elementary.inc"
#include "common/kernels/kernel_tables.h"

namespace parley {
namespace {

// ------------------------------------------------------------ elementwise

template <typename T>
void Axpy(int64_t n, T alpha, const T* __restrict x, T* __restrict y) {
  for (int64_t i = 0; i < n; ++i) y[i] = Fma(alpha, x[i], y[i]);
}

template <typename T>
void AddDifference(int64_t n, T alpha, const T* __restrict a,
                   const T* __restrict b, T* __restrict y) {
  for (int64_t i = 0; i < n; ++i) y[i] = Fma(alpha, a[i] - b[i], y[i]);
}

template <typename T>
void Scale(int64_t n, T alpha, T* x) {
  for (int64_t i = 0; i < n; ++i) x[i] *= alpha;
}

template <typename T>
void Divide(int64_t n, T divisor, T* x) {
  for (int64_t i = 0; i < n; ++i) x[i] /= divisor;
}

template <typename T>
void AddBias(int64_t rows, int64_t cols, const T* __restrict bias,
             T* __restrict x) {
  for (int64_t r = 0; r < rows; ++r, x += cols) {
    for (int64_t c = 0; c < cols; ++c) x[c] += bias[c];
  }
}

template <typename T>
void ColumnSums(int64_t rows, int64_t cols, const T* __restrict x,
                T* __restrict sums) {
  for (int64_t r = 0; r < rows; ++r, x += cols) {
    for (int64_t c = 0; c < cols; ++c) sums[c] += x[c];
  }
}

// A NaN stays one: a diverged model must not look healthy.
template <typename T>
void Relu(int64_t n, T* x) {
  for (int64_t i = 0; i < n; ++i) x[i] = x[i] < 0 ? 0 : x[i];
}

template <typename T>
void ReluBackward(int64_t n, const T* __restrict output,
                  T* __restrict gradient) {
  for (int64_t i = 0; i < n; ++i) {
    const T g = gradient[i];
    gradient[i] = output[i] > 0 ? g : 0;
  }
}

template <typename T>
void TanhInPlace(int64_t n, T* x) {
  for (int64_t i = 0; i < n; ++i) x[i] = Tanh(x[i]);
}

template <typename T>
void TanhBackward(int64_t n, const T* __restrict output,
                  T* __restrict gradient) {
  for (int64_t i = 0; i < n; ++i) {
    gradient[i] *= Fma(-output[i], output[i], T{1});
  }
}

template <typename T>
void Logistic(int64_t n, const T* __restrict m, T* __restrict loss,
              T* __restrict slope) {
  for (int64_t i = 0; i < n; ++i) {
    const T e = ExpBelowCeiling(-Abs(m[i]));
    loss[i] = Log1pUnit(e) + (m[i] < 0 ? -m[i] : 0);
    slope[i] = -(m[i] < 0 ? 1 : e) / (1 + e);
  }
}

// log|slope| = −log(1 + exp(m)), and one exponential for both factors.
template <typename T>
void LogisticPull(int64_t n, T log_scale, const T* __restrict m,
                  T* __restrict loss, T* __restrict pull) {
  for (int64_t i = 0; i < n; ++i) {
    const T rest = Log1pUnit(ExpBelowCeiling(-Abs(m[i])));
    loss[i] = rest + (m[i] < 0 ? -m[i] : 0);
    pull[i] = Exp(log_scale - (rest + (m[i] < 0 ? 0 : m[i])));
  }
}

template <typename T>
void ExponentialPull(int64_t n, T log_scale, const T* __restrict m,
                     T* __restrict loss, T* __restrict pull) {
  for (int64_t i = 0; i < n; ++i) {
    loss[i] = Exp(-m[i]);
    pull[i] = Exp(log_scale - m[i]);
  }
}

template <typename T>
void Fold(int64_t n, double weight, const T* __restrict x,
          double* __restrict sum) {
  for (int64_t i = 0; i < n; ++i) {
    sum[i] = Fma(weight, static_cast<double>(x[i]), sum[i]);
  }
}

template <typename T>
void FoldFour(int64_t n, const double* weights, const T* const* x,
              double* __restrict sum) {
  const double w[] = {weights[0], weights[1], weights[2], weights[3]};
  const T* const from[] = {x[0], x[1], x[2], x[3]};
  for (int64_t i = 0; i < n; ++i) {
    double s = sum[i];
    for (int j = 0; j < 4; ++j)
      s = Fma(w[j], static_cast<double>(from[j][i]), s);
    sum[i] = s;
  }
}

template <typename T>
void Apply(int64_t n, double step, const double* __restrict d,
           T* __restrict x) {
  for (int64_t i = 0; i < n; ++i) {
    x[i] = static_cast<T>(Fma(step, d[i], static_cast<double>(x[i])));
  }
}

// Whether no element has all the bits of `mask`.
template <typename Bits, typename T>
PARLEY_INLINE bool NoneHasAllBits(int64_t n, const T* x, Bits mask) {
  constexpr int64_t kBlock = 4096;  // between looks at the outcome
  for (int64_t begin = 0; begin < n; begin += kBlock) {
    const int64_t end = n - begin < kBlock ? n : begin + kBlock;
    Bits found = 0;
    for (int64_t i = begin; i < end; ++i) {
      const Bits bits = __builtin_bit_cast(Bits, x[i]);
      found |= static_cast<Bits>((bits & mask) == mask);
    }
    if (found != 0) return false;
  }
  return true;
}

template <typename T>
bool AllFinite(int64_t n, const T* x) {
  return NoneHasAllBits<typename Format<T>::Bits>(n, x,
                                                  Format<T>::kExponentMask);
}

template <typename T>
bool Subtract(int64_t n, const T* __restrict x, T* __restrict y) {
  using Bits = typename Format<T>::Bits;
  constexpr Bits kMask = Format<T>::kExponentMask;
  Bits found = 0;
  for (int64_t i = 0; i < n; ++i) {
    const T value = y[i];
    found |=
        static_cast<Bits>((__builtin_bit_cast(Bits, value) & kMask) == kMask);
    y[i] = value - x[i];
  }
  return found == 0;
}

// ---------------------------------------------------------------- copying

#if !defined(__x86_64__)
void CopyStreaming(size_t bytes, const char* from, char* to) {
  __builtin_memcpy(to, from, bytes);
}
#else
#if defined(__AVX512F__)
using Vector = __m512i;
PARLEY_INLINE Vector Load(const char* at) { return _mm512_loadu_si512(at); }
PARLEY_INLINE void Stream(char* at, Vector v) {
  _mm512_stream_si512(reinterpret_cast<Vector*>(at), v);
}
#elif defined(__AVX2__)
using Vector = __m256i;
PARLEY_INLINE Vector Load(const char* at) {
  return _mm256_loadu_si256(reinterpret_cast<const Vector*>(at));
}
PARLEY_INLINE void Stream(char* at, Vector v) {
  _mm256_stream_si256(reinterpret_cast<Vector*>(at), v);
}
#else
using Vector = __m128i;
PARLEY_INLINE Vector Load(const char* at) {
  return _mm_loadu_si128(reinterpret_cast<const Vector*>(at));
}
PARLEY_INLINE void Stream(char* at, Vector v) {
  _mm_stream_si128(reinterpret_cast<Vector*>(at), v);
}
#endif

void CopyStreaming(size_t bytes, const char* from, char* to) {
  constexpr size_t kWidth = sizeof(Vector);
  const size_t misaligned = reinterpret_cast<uintptr_t>(to) % kWidth;
  size_t head = misaligned == 0 ? 0 : kWidth - misaligned;
  if (head > bytes) head = bytes;
  __builtin_memcpy(to, from, head);
  size_t i = head;
  for (; i + kWidth <= bytes; i += kWidth) Stream(to + i, Load(from + i));
  __builtin_memcpy(to + i, from + i, bytes - i);
  _mm_sfence();  // who is told of the copy sees it
}
#endif

// --------------------------------------------------------------- bfloat16

PARLEY_INLINE uint16_t Bfloat16FromBits(uint32_t bits) {
  const uint32_t rounded = (bits + 0x7fff + ((bits >> 16) & 1)) >> 16;
  const bool nan = (bits & 0x7fffffff) > 0x7f800000;
  return static_cast<uint16_t>(nan ? (bits >> 16) | 0x40 : rounded);
}

PARLEY_INLINE float FloatFromBfloat16(uint16_t x) {
  return __builtin_bit_cast(float, static_cast<uint32_t>(x) << 16);
}

void Bfloat16FromFloat(int64_t n, const float* __restrict x,
                       uint16_t* __restrict out) {
  for (int64_t i = 0; i < n; ++i) {
    out[i] = Bfloat16FromBits(__builtin_bit_cast(uint32_t, x[i]));
  }
}

// By way of a float that is rounded to odd, so that rounding twice does not
// differ from rounding once.
void Bfloat16FromDouble(int64_t n, const double* __restrict x,
                        uint16_t* __restrict out) {
  for (int64_t i = 0; i < n; ++i) {
    const float f = static_cast<float>(x[i]);
    const double back = f;
    const uint32_t bits = __builtin_bit_cast(uint32_t, f);
    const uint32_t truncated = bits - (Abs(back) > Abs(x[i]) ? 1 : 0);
    const bool inexact = back < x[i] || back > x[i];
    out[i] = Bfloat16FromBits(inexact ? truncated | 1 : bits);
  }
}

void Bfloat16ToFloat(int64_t n, const uint16_t* __restrict x,
                     float* __restrict out) {
  for (int64_t i = 0; i < n; ++i) out[i] = FloatFromBfloat16(x[i]);
}

void Bfloat16ToDouble(int64_t n, const uint16_t* __restrict x,
                      double* __restrict out) {
  for (int64_t i = 0; i < n; ++i) out[i] = FloatFromBfloat16(x[i]);
}

void Bfloat16Fold(int64_t n, double weight, const uint16_t* __restrict x,
                  double* __restrict sum) {
  for (int64_t i = 0; i < n; ++i) {
    sum[i] = Fma(weight, static_cast<double>(FloatFromBfloat16(x[i])), sum[i]);
  }
}

bool Bfloat16AllFinite(int64_t n, const uint16_t* x) {
  return NoneHasAllBits<uint16_t>(n, x, 0x7f80);
}

// ------------------------------------------------------------- reductions

template <typename T>
using Packet = typename Eigen::internal::packet_traits<T>::type;
template <typename T>
constexpr int64_t kLanes = Eigen::internal::unpacket_traits<Packet<T>>::size;

template <typename T>
PARLEY_INLINE Packet<T> Load(const T* x) {
  return Eigen::internal::ploadu<Packet<T>>(x);
}

template <typename T>
T Dot(int64_t n, const T* x, const T* y) {
  using Eigen::internal::padd;
  using Eigen::internal::pmadd;
  constexpr int64_t w = kLanes<T>;
  const Packet<T> zero = Eigen::internal::pset1<Packet<T>>(T{0});
  Packet<T> a = zero, b = zero, c = zero, d = zero;
  int64_t i = 0;
  for (; i + 4 * w <= n; i += 4 * w) {
    a = pmadd(Load(x + i), Load(y + i), a);
    b = pmadd(Load(x + i + w), Load(y + i + w), b);
    c = pmadd(Load(x + i + 2 * w), Load(y + i + 2 * w), c);
    d = pmadd(Load(x + i + 3 * w), Load(y + i + 3 * w), d);
  }
  for (; i + w <= n; i += w) a = pmadd(Load(x + i), Load(y + i), a);
  T sum = Eigen::internal::predux(padd(padd(a, b), padd(c, d)));
  for (; i < n; ++i) sum = Fma(x[i], y[i], sum);
  return sum;
}

template <typename T>
T Sum(int64_t n, const T* x) {
  constexpr int64_t w = kLanes<T>;
  Packet<T> a = Eigen::internal::pset1<Packet<T>>(T{0});
  int64_t i = 0;
  for (; i + w <= n; i += w) a = Eigen::internal::padd(a, Load(x + i));
  T sum = Eigen::internal::predux(a);
  for (; i < n; ++i) sum += x[i];
  return sum;
}

// Sums in double go by eight lanes, in as many registers as they take.
#if defined(__AVX512F__)
using Wide = double __attribute__((vector_size(64)));
#elif defined(__AVX2__)
using Wide = double __attribute__((vector_size(32)));
#else
using Wide = double __attribute__((vector_size(16)));
#endif
constexpr int64_t kDoubles = 8;
constexpr int64_t kWide = sizeof(Wide) / sizeof(double);
struct Doubles {
  Wide part[kDoubles / kWide];
};

template <typename T>
PARLEY_INLINE void LoadWide(const T* x, Wide* wide) {
#if defined(__AVX512F__)
  if constexpr (sizeof(T) == sizeof(float)) {  // GCC 12 takes five steps
    *wide = _mm512_cvtps_pd(_mm256_loadu_ps(x));
    return;
  }
#elif defined(__AVX2__)
  if constexpr (sizeof(T) == sizeof(float)) {
    *wide = _mm256_cvtps_pd(_mm_loadu_ps(x));
    return;
  }
#endif
  T __attribute__((vector_size(kWide * sizeof(T)))) packed;
  __builtin_memcpy(&packed, x, sizeof(packed));
  *wide = __builtin_convertvector(packed, Wide);
}

PARLEY_INLINE double SumOfLanes(const Doubles& sums) {
  double x[kDoubles];
  __builtin_memcpy(x, &sums, sizeof(x));
  return ((x[0] + x[4]) + (x[1] + x[5])) + ((x[2] + x[6]) + (x[3] + x[7]));
}

template <typename T>
double SumInDouble(int64_t n, const T* x) {
  Doubles sums = {};
  int64_t i = 0;
  while (i + kDoubles <= n) {
    for (Wide& sum : sums.part) {
      Wide p;
      LoadWide(x + i, &p);
      sum += p;
      i += kWide;
    }
  }
  double sum = SumOfLanes(sums);
  for (; i < n; ++i) sum += static_cast<double>(x[i]);
  return sum;
}

// Runs `also(begin, end)` for stretches that were just compared and so are in
// the cache; what comes next is fetched meanwhile, `x` too.
template <typename T, typename F>
PARLEY_INLINE Comparison CompareAnd(int64_t n, double v, const T* a, double w,
                                    const T* b, const T* x, F also) {
  constexpr int64_t kStretch = 512;
  Doubles squares = {}, sum_a = {}, sum_b = {};
  int64_t i = 0;
  while (i + kDoubles <= n) {
    const int64_t begin = i;
    const int64_t end = n - begin < kStretch ? n : begin + kStretch;
    while (i + kDoubles <= end) {
      __builtin_prefetch(b + i + kStretch);
      if (x != nullptr) __builtin_prefetch(x + i + kStretch);
      for (int64_t part = 0; part < kDoubles / kWide; ++part, i += kWide) {
        Wide p, q;
        LoadWide(a + i, &p);
        LoadWide(b + i, &q);
        const Wide d = v * p - w * q;
        squares.part[part] += d * d;
        sum_a.part[part] += p;
        sum_b.part[part] += q;
      }
    }
    also(begin, i);
  }
  Comparison result = {SumOfLanes(squares), SumOfLanes(sum_a),
                       SumOfLanes(sum_b)};
  also(i, n);
  for (; i < n; ++i) {
    const double p1 = a[i], q1 = b[i];
    const double d = v * p1 - w * q1;
    result.squared_distance += d * d;
    result.sum_a += p1;
    result.sum_b += q1;
  }
  return result;
}

template <typename T>
Comparison Compare(int64_t n, double v, const T* a, double w, const T* b) {
  return CompareAnd<T>(n, v, a, w, b, nullptr, [](int64_t, int64_t) {});
}

template <typename T>
Comparison MixDifference(int64_t n, double v, const T* __restrict a, double w,
                         const T* __restrict b, T alpha, const T* __restrict x,
                         T* __restrict y) {
  return CompareAnd(n, v, a, w, b, x, [=](int64_t begin, int64_t end) {
    for (int64_t i = begin; i < end; ++i) {
      y[i] = x == nullptr ? alpha * (a[i] - b[i])
                          : Fma(alpha, a[i] - b[i], x[i]);
    }
  });
}

template <typename T>
Comparison Mix(int64_t n, double v, const T* __restrict a, double w,
               const T* __restrict b, T alpha, const T* __restrict x,
               T* __restrict y) {
  return CompareAnd(n, v, a, w, b, x, [=](int64_t begin, int64_t end) {
    for (int64_t i = begin; i < end; ++i) {
      y[i] = x == nullptr ? alpha * a[i] : Fma(alpha, a[i], x[i]);
    }
  });
}

// A few rows at a time, so that exp runs over a stretch that is long and yet
// in the cache.
template <typename T>
void SoftmaxRows(int64_t rows, int64_t cols, T* x, T* log_normalizer) {
  const int64_t group = cols < 2048 ? 2048 / cols : 1;
  for (int64_t begin = 0; begin < rows; begin += group) {
    const int64_t end = rows - begin < group ? rows : begin + group;
    for (int64_t r = begin; r < end; ++r) {
      T* row = x + r * cols;
      T max = row[0];
      for (int64_t c = 1; c < cols; ++c) max = row[c] > max ? row[c] : max;
      for (int64_t c = 0; c < cols; ++c) row[c] -= max;
      log_normalizer[r] = max;
    }
    for (int64_t i = begin * cols; i < end * cols; ++i) {
      x[i] = ExpBelowCeiling(x[i]);
    }
    for (int64_t r = begin; r < end; ++r) {
      const T sum = Sum(cols, x + r * cols);
      log_normalizer[r] += Log(sum);
      Scale(cols, 1 / sum, x + r * cols);
    }
  }
}

}  // namespace
}  // namespace parley

#include "common/kernels/images.inc"
#include "common/kernels/products.inc"

namespace parley {
namespace {

template <typename T>
constexpr Kernels<T> kTable = {
    .gemm = Gemm<T>,
    .gemv = Gemv<T>,
    .axpy = Axpy<T>,
    .add_difference = AddDifference<T>,
    .subtract = Subtract<T>,
    .scale = Scale<T>,
    .dot = Dot<T>,
    .add_bias = AddBias<T>,
    .column_sums = ColumnSums<T>,
    .relu = Relu<T>,
    .relu_backward = ReluBackward<T>,
    .tanh = TanhInPlace<T>,
    .tanh_backward = TanhBackward<T>,
    .softmax_rows = SoftmaxRows<T>,
    .logistic = Logistic<T>,
    .logistic_pull = LogisticPull<T>,
    .exponential_pull = ExponentialPull<T>,
    .patches = Patches<T>,
    .add_patches = AddPatches<T>,
    .max_pool = Pooling<MaxPool<T>>,
    .max_pool_backward = Pooling<MaxPoolBackward<T>>,
    .max_pool_along = MaxPoolAlong<T>,
    .fold = Fold<T>,
    .fold_four = FoldFour<T>,
    .apply = Apply<T>,
    .sum = SumInDouble<T>,
    .compare = Compare<T>,
    .mix_difference = MixDifference<T>,
    .mix = Mix<T>,
    .divide = Divide<T>,
    .all_finite = AllFinite<T>,
};

}  // namespace

constinit const KernelTables PARLEY_ISA_TABLES = {
    .name = PARLEY_ISA_NAME,
    .prepare = Prepare,
    .float32 = kTable<float>,
    .float64 = kTable<double>,
    .eigen_gemm = Gemm<float, /*kShortcuts=*/false>,
    .stream_copy = CopyStreaming,
    .bfloat16 =
        {
            .from_float = Bfloat16FromFloat,
            .from_double = Bfloat16FromDouble,
            .to_float = Bfloat16ToFloat,
            .to_double = Bfloat16ToDouble,
            .fold = Bfloat16Fold,
            .all_finite = Bfloat16AllFinite,
        },
};

}  // namespace parley
