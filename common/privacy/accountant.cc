#include "common/privacy/accountant.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstddef>
#include <limits>
#include <map>
#include <memory>
#include <numbers>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "common/base/log.h"
#include "common/base/mutex.h"
#include "common/privacy/loss_distribution.h"

namespace parley {
namespace {

using Mechanisms = absl::Span<const GaussianSteps>;
using Neighbour = LossDistribution::Neighbour;

constexpr double kNoBound = std::numeric_limits<double>::infinity();

// Remembers a function's results, and forgets them all when it is full.
// Thread-safe.
template <typename Key, typename Value>
class Memo {
 public:
  template <typename Compute>
  std::shared_ptr<const Value> Get(const Key& key, const Compute& compute) {
    {
      MutexLock lock(mutex_);
      if (const auto it = values_.find(key); it != values_.end()) {
        return it->second;
      }
    }
    auto value = std::make_shared<const Value>(compute());
    MutexLock lock(mutex_);
    if (values_.size() >= 1024) values_.clear();
    return values_[key] = std::move(value);
  }

 private:
  Mutex mutex_;
  std::map<Key, std::shared_ptr<const Value>> values_ GUARDED_BY(mutex_);
};

// Returns the normal distribution's tail divided by its density, for x >= 0.
double MillsRatio(double x) {
  if (x < 8) {
    return std::erfc(x / std::numbers::sqrt2) * std::exp(x * x / 2) *
           std::sqrt(std::numbers::pi / 2);
  }
  double fraction = x;  // Laplace's continued fraction.
  for (int k = 24; k > 0; --k) fraction = x + k / fraction;
  return 1 / fraction;
}

// Returns the epsilon of a Gaussian mechanism whose sensitivity is `mu`
// deviations (Balle and Wang 2018, Theorem 8). With a = epsilon / mu - mu / 2,
// delta is Phi(-a) - exp(epsilon) Phi(-a - mu).
double GaussianEpsilon(double mu, double delta) {
  if (!(mu < 1e150)) return kNoBound;
  const auto suffices = [&](double a) {
    const double density =
        std::exp(-a * a / 2) / std::sqrt(2 * std::numbers::pi);
    const double tail = std::erfc(a / std::numbers::sqrt2) / 2;
    // The margin is for rounding errors in the difference.
    return tail * (1 + 1e-12) - density * MillsRatio(a + mu) <= delta;
  };
  if (mu == 0 || suffices(-mu / 2)) return 0;
  double low = std::max(-mu / 2, -40.0);
  double high = 40;
  for (int i = 0; i < 60; ++i) {
    const double middle = (low + high) / 2;
    (suffices(middle) ? high : low) = middle;
  }
  return mu * (high + mu / 2) * (1 + 1e-14);
}

std::shared_ptr<const LossDistribution> Losses(const GaussianSteps& mechanism,
                                               Neighbour neighbour,
                                               double delta) {
  using Key = std::tuple<double, double, int64_t, Neighbour, double>;
  static auto* const memo = new Memo<Key, LossDistribution>;
  const double q = mechanism.sampling_rate;
  const double z = mechanism.noise_multiplier;
  const int64_t steps = mechanism.steps;
  return memo->Get({q, z, steps, neighbour, delta}, [&] {
    if (steps == 1) return LossDistribution::OfGaussian(q, z, neighbour, delta);
    const auto most = static_cast<int64_t>(std::bit_floor<uint64_t>(steps - 1));
    const auto first = Losses({q, z, most}, neighbour, delta);
    const auto rest = Losses({q, z, steps - most}, neighbour, delta);
    return first->Compose(*rest);
  });
}

// Returns the value of the last of so many leading binary digits.
int64_t LastDigit(int64_t steps, int digits) {
  return std::max<int64_t>(std::bit_floor<uint64_t>(steps) >> (digits - 1), 1);
}

enum class Bound { kEpsilon, kMu };

// Rounds each number of steps up to so many binary digits. Returns infinity for
// settings so extreme that doubles cannot hold the losses.
double ComposedBound(Bound bound, Mechanisms mechanisms, double delta,
                     int digits) {
  if (delta < 1e-100) return kNoBound;
  std::vector<GaussianSteps> parts;
  std::vector<double> key = {static_cast<double>(bound), delta};
  double all_steps = 0;
  double most_for_adding = 0;  // No loss in that direction is larger.
  for (auto [q, z, steps] : mechanisms) {
    if (steps == 0) continue;
    if (q == 1) z /= std::sqrt(static_cast<double>(std::exchange(steps, 1)));
    all_steps += static_cast<double>(steps);
    if (z < 1e-4 || all_steps > 1e12) return kNoBound;
    q = std::max(q, 1e-15);
    z = std::min(z, 1e9);
    const int64_t unit = LastDigit(steps, digits);
    steps = (steps + unit - 1) / unit * unit;
    key.insert(key.end(), {q, z, static_cast<double>(steps)});
    most_for_adding -= static_cast<double>(steps) * std::log1p(-q);
    // The five leading digits change rarely while a run's steps grow, and the
    // others take few values, so both distributions are usually known.
    const int64_t rest = steps % LastDigit(steps, 5);
    parts.push_back({q, z, steps - rest});
    if (rest > 0) parts.push_back({q, z, rest});
  }
  const auto bound_for = [&](Neighbour neighbour) {
    std::vector<std::shared_ptr<const LossDistribution>> losses;
    losses.reserve(parts.size());
    for (const GaussianSteps& part : parts) {
      losses.push_back(Losses(part, neighbour, delta));
    }
    const LossDistribution all = LossDistribution::OfAll(std::move(losses));
    return bound == Bound::kMu ? all.Mu() : all.Epsilon();
  };
  static auto* const memo = new Memo<std::vector<double>, double>;
  return *memo->Get(key, [&] {
    const double removing = bound_for(Neighbour::kRemove);
    if (bound == Bound::kEpsilon && removing >= most_for_adding)
      return removing;
    return std::max(removing, bound_for(Neighbour::kAdd));
  });
}

// Factors are tried from a fixed ladder with so many rungs between powers of
// two. Machines whose logarithms differ in the last place thus choose the same
// factor, unless a rung's epsilon is that close to the target.
constexpr int kRungs = 1024;
constexpr int kTopRung = 128 * kRungs;

double FactorAt(int rung) {
  return std::ldexp(kRungs + rung % kRungs, rung / kRungs - 74);
}

// Returns the first rung at which a falling function is at most `target`, or
// kTopRung. It is the secant method on logarithms, with bisection as a guard.
template <typename Function>
int FirstRung(const Function& epsilon_at, double target, int rung) {
  int low = -1;
  int high = kTopRung;
  int last_rung = 0;
  double last_excess = 0;
  rung = std::min(rung, kTopRung - 1);
  for (int tries = 0; high - low > 1; ++tries) {
    const double epsilon = epsilon_at(FactorAt(rung));
    (epsilon <= target ? high : low) = rung;
    const double excess = std::log2(epsilon / target);
    const double slope = tries == 0
                             ? -1.5 / kRungs
                             : (excess - last_excess) / (rung - last_rung);
    const double guess = std::ceil(rung - excess / slope);
    last_rung = rung;
    last_excess = excess;
    rung = tries < 12 && std::isfinite(slope) && guess >= low && guess <= high
               ? std::min(std::max(static_cast<int>(guess), low + 1), high - 1)
               : (low + high) / 2;
  }
  return high;
}

// Returns nearly the least factor for the noise at which `bound_of` is at most
// `target`. `of_gaussian` gives the same bound for a Gaussian mechanism, and
// `key` identifies the two functions.
double Calibrate(Mechanisms mechanisms, double target, std::vector<double> key,
                 absl::FunctionRef<double(double mu)> of_gaussian,
                 absl::FunctionRef<double(Mechanisms)> bound_of) {
  key.push_back(target);
  const size_t without_steps = key.size();
  for (const auto& [q, z, steps] : mechanisms) {
    if (steps == 0) continue;
    if (!(z > 0)) return kNoBound;
    key.insert(key.end(), {q, z, static_cast<double>(steps)});
  }
  if (key.size() == without_steps) return 1;
  // The central limit theorem gives a first guess (Bu et al. 2020).
  const auto approximate = [&](double factor) {
    double mu_squared = 0;
    for (const auto& [q, z, steps] : mechanisms) {
      if (steps == 0) continue;
      const double one = 1 / (z * z * factor * factor);
      mu_squared +=
          static_cast<double>(steps) * std::min(one, q * q * std::expm1(one));
    }
    return of_gaussian(std::sqrt(mu_squared));
  };
  const auto planned = [&](double factor) {
    std::vector<GaussianSteps> scaled(mechanisms.begin(), mechanisms.end());
    for (GaussianSteps& part : scaled) part.noise_multiplier *= factor;
    return bound_of(scaled);
  };
  // All clients of a simulation ask the same question.
  static auto* const memo = new Memo<std::vector<double>, double>;
  return *memo->Get(key, [&] {
    const int rung = FirstRung(planned, target,
                               FirstRung(approximate, target, kTopRung / 2));
    return rung == kTopRung ? kNoBound : FactorAt(rung);
  });
}

}  // namespace

double PlannedEpsilon(Mechanisms mechanisms, double delta) {
  double mu_squared = 0;
  bool sampled = false;
  for (const auto& [q, z, steps] : mechanisms) {
    PARLEY_CHECK(q > 0 && q <= 1 && steps >= 0);
    if (steps == 0) continue;
    if (!(z > 0 && delta > 0)) return kNoBound;
    mu_squared += static_cast<double>(steps) / (z * z);
    sampled = sampled || q < 1;
  }
  if (delta >= 1) return 0;
  // This is exact without sampling, and sampling only lowers epsilon.
  const double unsampled = GaussianEpsilon(std::sqrt(mu_squared), delta);
  if (!sampled || unsampled == 0) return unsampled;
  // A round number of steps needs fewer compositions, so its bound may be lower
  // than that of slightly fewer steps. Trying it keeps epsilon from falling as
  // the steps grow.
  return std::min({unsampled,
                   ComposedBound(Bound::kEpsilon, mechanisms, delta, 10),
                   ComposedBound(Bound::kEpsilon, mechanisms, delta, 6),
                   BestRenyiEpsilon(mechanisms, delta)});
}

double CalibrateNoise(Mechanisms mechanisms, double epsilon, double delta) {
  if (!(epsilon >= 0 && delta > 0)) return kNoBound;
  return Calibrate(
      mechanisms, epsilon, {0, delta},
      [&](double mu) { return GaussianEpsilon(mu, delta); },
      [&](Mechanisms scaled) { return PlannedEpsilon(scaled, delta); });
}

double GaussianMu(Mechanisms mechanisms, double slack,
                  absl::Span<const int32_t> orders) {
  double unsampled_squared = 0;
  bool sampled = false;
  for (const auto& [q, z, steps] : mechanisms) {
    if (steps == 0) continue;
    if (!(z > 0)) return kNoBound;
    unsampled_squared += static_cast<double>(steps) / (z * z);
    sampled = sampled || q < 1;
  }
  if (!sampled) return std::sqrt(unsampled_squared);
  double mu = std::min({std::sqrt(unsampled_squared),
                        ComposedBound(Bound::kMu, mechanisms, slack, 10),
                        ComposedBound(Bound::kMu, mechanisms, slack, 6)});
  for (const int32_t order : orders) {
    double divergence = 0;
    for (const GaussianSteps& mechanism : mechanisms) {
      divergence += RenyiDivergence(mechanism, order);
    }
    mu = std::max(mu, std::sqrt(2 * divergence / order));
  }
  return mu;
}

double CalibrateNoiseToMu(Mechanisms mechanisms, double mu, double slack,
                          absl::Span<const int32_t> orders) {
  if (!(mu > 0 && slack > 0)) return kNoBound;
  std::vector<double> key = {1, slack, static_cast<double>(orders.size())};
  key.insert(key.end(), orders.begin(), orders.end());
  return Calibrate(
      mechanisms, mu, std::move(key), [](double guess) { return guess; },
      [&](Mechanisms scaled) { return GaussianMu(scaled, slack, orders); });
}

// Mironov, Talwar and Zhang 2019, Section 3.3: (order - 1) times the divergence
// is the logarithm of the mean of exp((k^2 - k) / (2 z^2)), where k is binomial
// with `order` trials of probability q.
double RenyiDivergence(const GaussianSteps& mechanism, int order) {
  const auto [q, z, steps] = mechanism;
  PARLEY_CHECK(q > 0 && q <= 1 && steps >= 0 && order >= 2);
  if (steps == 0) return 0;
  const double unit = 1 / (2 * z * z);
  if (!(z > 0 && unit < 1e250)) return kNoBound;
  // Very high orders get the bound without sampling, which takes no time.
  if (q == 1 || order > 1 << 20)
    return static_cast<double>(steps) * order * unit;
  // The sum starts at 1 and takes only each term's excess over its probability,
  // which keeps the precision of a tiny divergence.
  const double log_odds = std::log(q) - std::log1p(-q);
  double log_chance = order * std::log1p(-q) + std::log(order) + log_odds;
  double log_sum = 0;
  for (int k = 2; k <= order; ++k) {
    log_chance += std::log((order - k + 1.0) / k) + log_odds;
    const double power = k * (k - 1.0) * unit;
    const double term = log_chance + power + std::log(-std::expm1(-power));
    log_sum = std::max(log_sum, term) +
              std::log1p(std::exp(-std::abs(log_sum - term)));
  }
  return static_cast<double>(steps) * (log_sum / (order - 1));
}

// Canonne, Kamath and Steinke 2020, Proposition 12.
double RenyiEpsilon(double divergence, int order, double delta) {
  PARLEY_CHECK(order >= 2);
  if (divergence == 0) return 0;
  if (!(divergence > 0 && delta > 0)) return kNoBound;
  return std::max(0.0, divergence + std::log1p(-1.0 / order) -
                           std::log(delta * order) / (order - 1));
}

double BestRenyiEpsilon(Mechanisms mechanisms, double delta) {
  constexpr int kMaxOrder = 256;
  static auto* const memo =
      new Memo<std::pair<double, double>, std::vector<double>>;
  std::vector<double> sums(kMaxOrder + 1);
  for (const GaussianSteps& mechanism : mechanisms) {
    if (mechanism.steps == 0) continue;
    const double q = mechanism.sampling_rate;
    const double z = mechanism.noise_multiplier;
    if (!(z > 0)) return kNoBound;
    const auto of_one_step = memo->Get({q, z}, [&] {
      std::vector<double> divergences(kMaxOrder + 1);
      for (int order = 2; order <= kMaxOrder; ++order) {
        divergences[order] = RenyiDivergence({q, z, 1}, order);
      }
      return divergences;
    });
    for (int order = 2; order <= kMaxOrder; ++order) {
      sums[order] +=
          static_cast<double>(mechanism.steps) * (*of_one_step)[order];
    }
  }
  double best = kNoBound;
  for (int order = 2; order <= kMaxOrder; ++order) {
    best = std::min(best, RenyiEpsilon(sums[order], order, delta));
  }
  return best;
}

}  // namespace parley
