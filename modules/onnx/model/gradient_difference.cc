#include "modules/onnx/model/gradient_difference.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <vector>

namespace parley {

// The usual tiny step fails with ReLU: each kink that it crosses adds a jump
// divided by h, so the noise grows as 1/√h and inflates the largest eigenvalue
// severalfold. A long step averages over the kinks, but overshoots along sharp
// directions. So the step starts long, and shrinks until the curvature along it
// changes the loss only slightly.
void HessianTimesByDifference(const Model<float>& model,
                              absl::Span<const float> w,
                              absl::Span<const float> v,
                              const Batch<float>& batch, absl::Span<float> out,
                              Workspace<float>& workspace) {
  constexpr double kLongestStep = 0.02;  // Relative to ‖w‖.
  constexpr double kRise = 0.02;         // Relative to the loss.
  constexpr int kAttempts = 4;
  const int64_t n = model.learned();
  double norm_w = 0, norm_v = 0;
  for (int64_t i = 0; i < n; ++i) {
    norm_w += double{w[i]} * w[i];
    norm_v += double{v[i]} * v[i];
  }
  std::fill(out.begin(), out.end(), 0);
  if (norm_v == 0) return;
  double step = kLongestStep * (1 + std::sqrt(norm_w)) / std::sqrt(norm_v);
  std::vector<float> at(w.begin(), w.end()), ahead(w.size()), behind(w.size());
  const auto gradient_at = [&](double h, std::vector<float>& gradient) {
    for (int64_t i = 0; i < n; ++i) at[i] = static_cast<float>(w[i] + h * v[i]);
    return model.LossAndGradient(at, batch, absl::MakeSpan(gradient),
                                 workspace);
  };
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    const double losses = gradient_at(step, ahead) + gradient_at(-step, behind);
    double curvature = 0;  // v·H·v
    for (int64_t i = 0; i < n; ++i) {
      out[i] = static_cast<float>((ahead[i] - behind[i]) / (2 * step));
      curvature += double{v[i]} * out[i];
    }
    const double rise = std::abs(curvature) * step * step / 2;
    const double wanted = kRise * std::abs(losses) / 2;
    if (!(rise > 1.5 * wanted)) return;
    step *= std::max(std::sqrt(wanted / rise), 0.1);
  }
}

}  // namespace parley
