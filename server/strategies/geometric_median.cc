// The point v that minimizes Σ ‖v − Δ_i‖, by the smoothed Weiszfeld algorithm
// (Pillutla, Kakade and Harchaoui 2022, "Robust Aggregation for Federated
// Learning", algorithm 2): v = Σ β_i·Δ_i / Σ β_i with β_i = 1/max(ν, ‖v −
// Δ_i‖).
//
// It starts at v = 0, since a faulty client can put the mean arbitrarily far
// away. ν is relative to the median norm, so the result scales with the
// updates.
#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>
#include <vector>

#include "server/strategies/selecting_mean.h"

namespace parley {
namespace {

constexpr int kWeiszfeldIterations = 100;
constexpr double kWeiszfeldSmoothing = 1e-6;
constexpr double kWeiszfeldTolerance = 1e-5;  // A weight's relative change.

// Sets the weights to β_i / Σ β_i, and returns whether they have converged.
bool TakeWeiszfeldStep(const std::vector<double>& squared_distances, double nu,
                       std::vector<UpdateView>& updates) {
  std::vector<double> beta;
  double sum = 0;
  for (const double squares : squared_distances) {
    sum += beta.emplace_back(1 / std::max(nu, std::sqrt(squares)));
  }
  bool converged = true;
  for (size_t i = 0; i < updates.size(); ++i) {
    const double weight = beta[i] / sum;
    const double before = std::exchange(updates[i].weight, weight);
    converged &= std::abs(weight - before) <= kWeiszfeldTolerance * weight;
  }
  return converged;
}

class GeometricMedianStrategy final : public SelectingMean {
 public:
  void Select(const UpdateGeometry& geometry,
              std::vector<UpdateView>& updates) const override {
    std::vector<double> squares;
    for (const UpdateView& update : updates) {
      squares.push_back(geometry.SquaredNorm(update));
    }
    std::vector<double> sorted = squares;
    std::ranges::sort(sorted);
    const double median_norm = std::sqrt(sorted[(sorted.size() - 1) / 2]);
    if (std::isinf(median_norm)) return;  // Most clients have diverged.
    const double nu = std::max(kWeiszfeldSmoothing * median_norm,
                               std::sqrt(std::numeric_limits<double>::min()));
    for (int i = 1;
         !TakeWeiszfeldStep(squares, nu, updates) && i < kWeiszfeldIterations;
         ++i) {
      squares = geometry.SquaredDistancesToSum(updates);
    }
    // Their distances have overflowed.
    std::erase_if(updates, [](const UpdateView& u) { return u.weight == 0; });
  }
};

}  // namespace

StrategyOr MakeGeometricMedian(const v1::Aggregation&) {
  return std::make_unique<GeometricMedianStrategy>();
}

}  // namespace parley
