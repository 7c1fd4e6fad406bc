#include "modules/papers/study/decentralization/twin_noise.h"

#include <algorithm>
#include <cmath>
#include <cstdint>

#include "absl/random/gaussian_distribution.h"
#include "client/gossip/vectors.h"
#include "common/kernels/kernels.h"

namespace parley::decentralization {
namespace {

struct RandomBits {
  using result_type = uint64_t;
  static constexpr uint64_t min() { return 0; }
  static constexpr uint64_t max() { return UINT64_MAX; }
  uint64_t operator()() { return rng->Next(); }
  Rng* rng;
};

// Uses Abseil's ziggurat, because Rng::Normal would take longer than the step.
template <typename T>
void FillNormal(double deviation, Rng& rng, absl::Span<T> out) {
  RandomBits bits = {&rng};
  absl::gaussian_distribution<double> normal;
  for (T& x : out) x = static_cast<T>(deviation * normal(bits));
}

}  // namespace

template <typename T>
void TwinNoise::DrawAs(const std::vector<ParameterVector>& models, Rng& rng) {
  const Kernels<T>& kernels = KernelsFor<T>();
  const auto m = static_cast<int64_t>(models.size());
  const int64_t n = n_;
  if (drawn_.elements() == 0) {
    deviations_ = ParameterVector(DTypeOf<T>(), m * n);
    drawn_ = deviations_.Clone();
  }
  std::vector<double> sum(n);
  for (const ParameterVector& model : models) {
    kernels.fold(n, 1, model.As<T>().data(), sum.data());
  }
  T* const deviations = deviations_.As<T>().data();
  double trace = 0;
  for (int64_t j = 0; j < m; ++j) {
    T* const row = deviations + j * n;
    std::copy_n(models[j].As<T>().data(), n, row);
    kernels.apply(n, -1 / static_cast<double>(m), sum.data(), row);
    trace += kernels.dot(n, row, row) / static_cast<double>(m);
  }
  if (isotropic_) {
    FillNormal(std::sqrt(trace / static_cast<double>(n)), rng, drawn_.As<T>());
    return;
  }
  std::vector<T> z(m * m);
  FillNormal(1 / std::sqrt(m), rng, absl::MakeSpan(z));
  kernels.gemm(false, false, m, n, m, T{1}, z.data(), deviations, T{0},
               drawn_.As<T>().data());
}

void TwinNoise::Draw(const std::vector<ParameterVector>& models, int64_t n,
                     Rng& rng) {
  n_ = n;
  models[0].dtype() == DType::kFloat32 ? DrawAs<float>(models, rng)
                                       : DrawAs<double>(models, rng);
}

void TwinNoise::Add(int j, ParameterVector* point) const {
  AddRange(drawn_, j * n_, (j + 1) * n_, point, 0);
}

}  // namespace parley::decentralization
