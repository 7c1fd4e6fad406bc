#include "common/kernels/average_kernels.h"

#include <algorithm>
#include <numeric>

#include "common/kernels/wide_vectors.h"

namespace parley {
namespace {

// The number of partial sums. It does not depend on the width of the vectors.
constexpr int64_t kPartialSums = 16;

double Total(const double* partial) {
  return std::accumulate(partial, partial + kPartialSums, 0.0);
}

// Calls step(i, i % kPartialSums) for each i < n. It prefetches `arrays`,
// because the CPU's own prefetcher stops at each page boundary.
template <typename Step, typename... T>
[[gnu::always_inline]] inline void Sweep(int64_t n, Step step,
                                         const T*... arrays) {
  constexpr int64_t kAhead = 512;
  int64_t i = 0;
  for (; i + kPartialSums <= n; i += kPartialSums) {
    (__builtin_prefetch(arrays + i + kAhead), ...);
#ifndef __clang__  // GCC would unroll this loop instead of vectorizing it.
#pragma GCC ivdep
#pragma GCC unroll 4
#endif
    for (int64_t k = 0; k < kPartialSums; ++k) step(i + k, k);
  }
  for (int64_t k = 0; k < n % kPartialSums; ++k) step(i + k, k);
}

}  // namespace

template <typename T>
double ReapplyChange(int64_t n, const T* x, T* y) {
  return WithWideVectors([=] {
    double changes[kPartialSums] = {};
    const auto step = [&](int64_t i, int64_t k) {
      const T change = y[i] - x[i];
      y[i] = x[i] + change;
      changes[k] += change;
    };
    Sweep(n, step, x, y);
    return Total(changes);
  });
}

template <typename T>
void AddParts(int64_t n, const T* const* parts, int count, T* total) {
  // With short blocks, all parts are fetched from memory at the same time.
  constexpr int64_t kBlock = 128;
  WithWideVectors([=] {
    for (int64_t at = 0; at < n; at += kBlock) {
      const int64_t length = std::min(kBlock, n - at);
      T* const to = total + at;
      const T* from = parts[0] + at;
      Sweep(
          length, [=](int64_t i, int64_t) { to[i] = 0 + from[i]; }, from, to);
      for (int part = 1; part < count; ++part) {
        from = parts[part] + at;
        Sweep(
            length, [=](int64_t i, int64_t) { to[i] += from[i]; }, from);
      }
    }
  });
}

template <typename T>
void MoveToMean(int64_t n, T weight, const T* x, T* total, T* result,
                ChangeSums* sums) {
  WithWideVectors([=] {
    double changes[kPartialSums] = {}, results[kPartialSums] = {},
           squares[kPartialSums] = {};
    const auto step = [&](int64_t i, int64_t k) {
      const T change = weight * total[i] - x[i];
      const T value = x[i] + change;
      total[i] = change;
      result[i] = value;
      changes[k] += change;
      results[k] += value;
      squares[k] += static_cast<double>(value) * value;
    };
    Sweep(n, step, x, total);
    sums->change += Total(changes);
    sums->result += Total(results);
    sums->squared_result += Total(squares);
  });
}

template double ReapplyChange(int64_t, const float*, float*);
template double ReapplyChange(int64_t, const double*, double*);
template void AddParts(int64_t, const float* const*, int, float*);
template void AddParts(int64_t, const double* const*, int, double*);
template void MoveToMean(int64_t, float, const float*, float*, float*,
                         ChangeSums*);
template void MoveToMean(int64_t, double, const double*, double*, double*,
                         ChangeSums*);

}  // namespace parley
