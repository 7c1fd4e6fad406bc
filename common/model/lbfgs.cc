#include "common/model/lbfgs.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <functional>
#include <numeric>
#include <utility>

namespace parley {
namespace {

// A step is too long if the objective rises at its end by this share of the
// slope at which it fell at its start.
constexpr double kOvershoot = 0.8;
// The slope of a classifier's loss is bounded, so it need not reveal a step
// that is far too long. Steps therefore grow only gradually.
constexpr double kMostGrowth = 8;
constexpr int kMostBacktracks = 12;
// It has converged if a block of steps gains this share of all gains.
constexpr int kBlockSteps = 5;
constexpr double kNegligibleGain = 1e-7;

double InnerProduct(absl::Span<const double> a, absl::Span<const double> b) {
  return std::inner_product(a.begin(), a.end(), b.begin(), 0.0);
}

void AddMultiple(double factor, absl::Span<const double> a,
                 absl::Span<double> to) {
  for (size_t i = 0; i < a.size(); ++i) to[i] += factor * a[i];
}

}  // namespace

Lbfgs::Lbfgs(const LbfgsOptions& options, int64_t elements)
    : options_(options),
      elements_(elements),
      state_(DType::kFloat64, kScalars + kVectors * elements) {}

void Lbfgs::Reset() { std::ranges::fill(state_.As<double>(), 0.0); }

void Lbfgs::Step(absl::Span<double> gradient, absl::Span<double> x) {
  const int64_t weights = std::min(options_.weights, elements_);
  AddMultiple(options_.ridge, x.first(weights), gradient);
  if (scalar(kPhase) == kSearching) return Judge(gradient, x);
  if (scalar(kPhase) == kConverged) {
    // A resumed run may have more rows. A secure sum only rounds differently.
    AddMultiple(-1, vector(kBaseGradient), gradient);
    if (InnerProduct(gradient, gradient) > 1e-8 * scalar(kTotalGain)) Reset();
    return;
  }
  if (scalar(kPhase) == kFresh && weights < elements_) {
    // This step finds a regression's mean exactly, which then does not count as
    // a gain and cannot make later gains look negligible.
    AddMultiple(-1, gradient.subspan(weights), x.subspan(weights));
    scalar(kPhase) = kCentred;
    return;
  }
  SearchFrom(gradient, INFINITY, x);
}

void Lbfgs::Judge(absl::Span<const double> gradient, absl::Span<double> x) {
  const absl::Span<const double> direction = vector(kDirection);
  const double length = scalar(kLength);
  const double before = InnerProduct(vector(kBaseGradient), direction);
  const double after = InnerProduct(gradient, direction);
  if (after > -kOvershoot * before) {
    if (++scalar(kBacktracks) <= kMostBacktracks) {
      // The secant's zero is the minimum of a quadratic objective.
      return MoveTo(length * std::max(before / (before - after), 1e-3), x);
    }
    // Rounding errors dominate the gradient, unless the rows have changed.
    MoveTo(0, x);
    if (scalar(kStoredPairs) == 0) return Finish(x);
    scalar(kStoredPairs) = 0;
    scalar(kPhase) = kCentred;
    return;
  }
  if (after > before) {
    const auto slot = static_cast<int64_t>(scalar(kStoredPairs)++) % kPairs;
    const absl::Span<double> s = vector(kFirstPair + 2 * slot);
    const absl::Span<double> y = vector(kFirstPair + 2 * slot + 1);
    for (int64_t i = 0; i < elements_; ++i) {
      s[i] = length * direction[i];
      y[i] = gradient[i] - vector(kBaseGradient)[i];
    }
  }
  const bool has_converged = NoteGain(-length * (before + after) / 2);
  const double distance =
      length * std::sqrt(InnerProduct(direction, direction));
  SearchFrom(gradient, kMostGrowth * distance, x);
  if (has_converged) Finish(x);
}

bool Lbfgs::NoteGain(double gain) {
  scalar(kRecentGain) += gain;
  scalar(kTotalGain) += gain;
  if (std::fmod(++scalar(kSteps), kBlockSteps) != 0) return false;
  const double recent = std::exchange(scalar(kRecentGain), 0);
  return recent <= kNegligibleGain * scalar(kTotalGain);
}

void Lbfgs::SearchFrom(absl::Span<const double> gradient, double longest,
                       absl::Span<double> x) {
  std::ranges::copy(x, vector(kBase).begin());
  std::ranges::copy(gradient, vector(kBaseGradient).begin());
  scalar(kBacktracks) = 0;
  scalar(kPhase) = kSearching;
  FindDirection();
  const absl::Span<const double> direction = vector(kDirection);
  if (InnerProduct(direction, gradient) >= 0) return Finish(x);
  const double norm = std::sqrt(InnerProduct(direction, direction));
  MoveTo(std::min(1.0, longest / norm), x);
}

void Lbfgs::FindDirection() {
  const absl::Span<double> d = vector(kDirection);
  std::ranges::transform(vector(kBaseGradient), d.begin(), std::negate());
  const auto stored = static_cast<int64_t>(scalar(kStoredPairs));
  const int64_t pairs = std::min<int64_t>(stored, kPairs);
  const auto s = [&](int64_t age) {
    return vector(kFirstPair + 2 * ((stored - 1 - age) % kPairs));
  };
  const auto y = [&](int64_t age) {
    return vector(kFirstPair + 2 * ((stored - 1 - age) % kPairs) + 1);
  };
  std::array<double, kPairs> curvature = {}, alpha = {};
  for (int64_t age = 0; age < pairs; ++age) {
    curvature[age] = InnerProduct(s(age), y(age));
    alpha[age] = InnerProduct(s(age), d) / curvature[age];
    AddMultiple(-alpha[age], y(age), d);
  }
  // Each standardized feature adds at most 1 to the curvature.
  const double scale = pairs == 0 ? 1 / static_cast<double>(elements_)
                                  : curvature[0] / InnerProduct(y(0), y(0));
  for (double& element : d) element *= scale;
  for (int64_t age = pairs - 1; age >= 0; --age) {
    const double beta = InnerProduct(y(age), d) / curvature[age];
    AddMultiple(alpha[age] - beta, s(age), d);
  }
}

void Lbfgs::MoveTo(double length, absl::Span<double> x) {
  scalar(kLength) = length;
  std::ranges::copy(vector(kBase), x.begin());
  AddMultiple(length, vector(kDirection), x);
}

void Lbfgs::Finish(absl::Span<double> x) {
  std::ranges::copy(vector(kBase), x.begin());
  scalar(kPhase) = kConverged;
}

}  // namespace parley
