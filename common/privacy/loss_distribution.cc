#include "common/privacy/loss_distribution.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <limits>
#include <numbers>
#include <utility>

namespace parley {
namespace {

// The exponential of a larger loss may overflow.
constexpr double kLargeLoss = 600;

double NormalTail(double x) { return std::erfc(x / std::numbers::sqrt2) / 2; }

// Returns the x at which the logarithm of NormalTail has that value. Beyond 30,
// where the tail is replaced by its asymptote, the result is slightly too high.
double TailQuantile(double log_tail) {
  const auto log_tail_at = [](double x) {
    return x < 30 ? std::log(NormalTail(x))
                  : -x * x / 2 - std::log(x * std::sqrt(2 * std::numbers::pi));
  };
  double low = -9;
  double high = std::sqrt(std::max(-2 * log_tail, 0.0));
  for (int i = 0; i < 48; ++i) {
    const double middle = (low + high) / 2;
    (log_tail_at(middle) > log_tail ? low : high) = middle;
  }
  return high;
}

// Returns the mass of the standard normal distribution between two points.
double NormalMass(double a, double b) {
  if (a > b) std::swap(a, b);
  return a > 0 ? NormalTail(a) - NormalTail(b)
               : NormalTail(-b) - NormalTail(-a);
}

// The output x is N(0, 1) without the unit, and (1 - q) N(0, 1) + q N(shift, 1)
// with it. This pair is the worst case (Zhu, Dong and Wang 2022). The loss is
// the logarithm of the ratio of the second density to the first.
struct SampledGaussian {
  double LossAt(double x) const {
    const double unsampled = shift * (x - shift / 2);
    if (q == 1 || unsampled > kLargeLoss) return unsampled + std::log(q);
    return std::log1p(q * std::expm1(unsampled));
  }

  // The inverse of LossAt.
  double OutputAt(double loss) const {
    const double unsampled =
        q == 1 || loss > kLargeLoss
            ? loss - std::log(q)
            : std::log1p(std::max(std::expm1(loss) / q, -1.0));
    return unsampled / shift + shift / 2;
  }

  // Returns exp(loss) - (1 - q).
  double Excess(double loss) const {
    return q == 1 ? std::exp(loss) : std::expm1(loss) + q;
  }

  double q;
  double shift;
};

}  // namespace

LossDistribution::LossDistribution(const std::vector<Atom>& atoms,
                                   double infinite_mass, double steps,
                                   double delta, int density)
    : infinite_mass_(infinite_mass),
      steps_(steps),
      delta_(delta),
      density_(density) {
  // A distribution of few steps may be used many times, so it may lose less.
  const double lowest_tail = std::min(steps * 1e-14, 1e-7);
  const double negligible = delta * std::min(steps * 1e-17, 1e-8);
  double carried = 0;
  for (const Atom& atom : atoms) {
    if (atoms_.empty()) {
      carried += atom.mass;
      if (carried > lowest_tail) atoms_.push_back({atom.loss, carried});
    } else if (atom.mass > negligible) {
      atoms_.push_back(atom);
    } else {
      infinite_mass_ += atom.mass;
    }
  }
  for (const Atom& atom : atoms_) mean_ += atom.mass * atom.loss;
  for (const Atom& atom : atoms_) {
    spread_ += atom.mass * std::abs(atom.loss - mean_);
  }
}

std::vector<LossDistribution::Atom> LossDistribution::Grid(
    double low, double high, double mean, double spread, int density) {
  // The floor on the spacing limits the number of points. Powers of two make
  // many sums of points fall on the points of the next grid.
  const double finest = std::exp2(
      std::floor(std::log2(std::max({spread / density, 0x1p-36 * std::abs(low),
                                     0x1p-36 * std::abs(high), 1e-100}))));
  const double centre =
      finest * std::round(std::clamp(mean, low, high) / finest);
  std::vector<Atom> grid = {{centre, 0}};
  const auto extend = [&](double spacing, double end) {
    for (int i = 1; i == 1 || (end - grid.back().loss) * spacing >= 0; ++i) {
      grid.push_back({grid.back().loss + spacing, 0});
      if (i % density == 0) spacing *= 2;
    }
  };
  extend(-finest, low);
  std::reverse(grid.begin(), grid.end());
  extend(finest, high);
  return grid;
}

LossDistribution LossDistribution::OfGaussian(double sampling_rate,
                                              double noise_multiplier,
                                              Neighbour neighbour,
                                              double delta) {
  const double q = sampling_rate;
  const SampledGaussian pair = {.q = q, .shift = 1 / noise_multiplier};
  const bool remove = neighbour == Neighbour::kRemove;
  const double sign = remove ? 1 : -1;
  const auto mass_between = [&](double a, double b) {
    return remove ? (1 - q) * NormalMass(a, b) +
                        q * NormalMass(a - pair.shift, b - pair.shift)
                  : NormalMass(a, b);
  };
  const double reach = std::sqrt(-2 * std::log(delta * 1e-17));
  const double low = sign * pair.LossAt(-sign * reach);
  const double high = sign * pair.LossAt(remove ? pair.shift + reach : -reach);
  const double far = sign * std::numeric_limits<double>::infinity();
  // With little noise, one step's loss is so large that cells get wider than 1,
  // and the division then comes close to rounding up.
  const int density =
      q == 1 ? 48 : static_cast<int>(std::clamp(18 * pair.shift, 48.0, 144.0));

  const auto on_grid = [&](double mean, double spread) {
    std::vector<Atom> grid = Grid(low, high, mean, spread, density);
    double from = pair.OutputAt(sign * grid[0].loss);
    grid[0].mass = mass_between(-far, from);
    for (size_t i = 0; i + 1 < grid.size(); ++i) {
      const double loss = grid[i].loss;
      const double to = pair.OutputAt(sign * grid[i + 1].loss);
      const double mass = mass_between(from, to);
      // The division keeps the cell's mass under both distributions, P and Q:
      // the upper point gets (P - exp(loss) Q) / (1 - exp(-width)).
      double upper = mass;
      if (std::abs(loss) < kLargeLoss) {
        const double shifted =
            q * NormalMass(from - pair.shift, to - pair.shift);
        const double plain = pair.Excess(sign * loss) * NormalMass(from, to);
        const double surplus =
            remove ? shifted - plain : std::exp(loss) * (plain - shifted);
        upper = std::clamp(surplus / -std::expm1(loss - grid[i + 1].loss), 0.0,
                           mass);
      }
      grid[i].mass += mass - upper;
      grid[i + 1].mass = upper;
      from = to;
    }
    return LossDistribution(grid, mass_between(from, far), 1, delta, density);
  };
  const LossDistribution rough = on_grid(0, 0);
  return on_grid(rough.mean_, rough.spread_ / 2);
}

LossDistribution LossDistribution::Compose(
    const LossDistribution& other) const {
  return Compose(other, std::max(density_, other.density_));
}

LossDistribution LossDistribution::Compose(const LossDistribution& other,
                                           int density) const {
  std::vector<Atom> grid =
      Grid(atoms_.front().loss + other.atoms_.front().loss,
           atoms_.back().loss + other.atoms_.back().loss, mean_ + other.mean_,
           std::hypot(spread_, other.spread_), density);
  struct Cell {
    double mass = 0;
    double moment = 0;  // About the cell's lower end.
  };
  std::vector<Cell> cells(grid.size() - 1);
  // In a square, the pairs (i, j) and (j, i) are counted together.
  const bool square = this == &other;
  size_t first_cell = 0;
  for (size_t i = 0; i < atoms_.size(); ++i) {
    const Atom a = atoms_[i];
    const size_t first = square ? i : 0;
    while (a.loss + other.atoms_[first].loss > grid[first_cell + 1].loss) {
      ++first_cell;
    }
    size_t cell = first_cell;
    double weight = a.mass;
    const double later_weight = square ? 2 * a.mass : a.mass;
    for (size_t j = first; j < other.atoms_.size(); ++j) {
      const double loss = a.loss + other.atoms_[j].loss;
      const double mass = weight * other.atoms_[j].mass;
      while (loss > grid[cell + 1].loss) ++cell;
      cells[cell].mass += mass;
      cells[cell].moment += mass * (loss - grid[cell].loss);
      weight = later_weight;
    }
  }
  for (size_t i = 0; i < cells.size(); ++i) {
    const auto [mass, moment] = cells[i];
    if (mass == 0) continue;
    // The upper point's part is concave in the loss, so its value at the cell's
    // mean is at least its mean value (Jensen's inequality).
    const double part =
        std::min(1.0, std::expm1(-moment / mass) /
                          std::expm1(grid[i].loss - grid[i + 1].loss));
    grid[i].mass += mass * (1 - part);
    grid[i + 1].mass += mass * part;
  }
  return LossDistribution(grid, infinite_mass_ + other.infinite_mass_,
                          steps_ + other.steps_, delta_, density);
}

LossDistribution LossDistribution::OfAll(
    std::vector<std::shared_ptr<const LossDistribution>> parts) {
  // The widest part comes last, so that only the last grid's error matters.
  // That grid can be finer, because nothing is composed with it.
  std::stable_sort(
      parts.begin(), parts.end(),
      [](const auto& a, const auto& b) { return a->spread_ < b->spread_; });
  LossDistribution all = *parts[0];
  for (size_t i = 1; i < parts.size(); ++i) {
    const int density = std::max(all.density_, parts[i]->density_);
    all = all.Compose(*parts[i], i + 1 < parts.size() ? density : 4 * density);
  }
  return all;
}

// The test "the loss is at least that of this atom" has the power P and the
// size Q. These points are the corners of the mechanism's trade-off curve, and
// the Gaussian curve P = Phi(mu + Phi^-1(Q)) is concave (Dong, Roth and Su
// 2022), so it suffices that it passes above each of them, less `delta`.
double LossDistribution::Mu() const {
  const double allowed = delta_ * std::exp(-1e-7 - steps_ * 1e-13);
  if (infinite_mass_ > allowed) return std::numeric_limits<double>::infinity();
  double power = infinite_mass_;
  double size = 0;  // Times the exponential of the atom's loss.
  double mu = 0;
  for (size_t i = atoms_.size(); i-- > 0 && atoms_[i].loss > 0;) {
    if (size > 0) size *= std::exp(atoms_[i].loss - atoms_[i + 1].loss);
    size += atoms_[i].mass;
    power += atoms_[i].mass;
    if (power <= allowed) continue;
    mu = std::max(mu, TailQuantile(std::log(size) - atoms_[i].loss) -
                          TailQuantile(std::log(power - allowed)));
  }
  return mu;
}

double LossDistribution::Epsilon() const {
  // The margin is for rounding errors, which each step multiplies.
  const double allowed = delta_ * std::exp(-1e-7 - steps_ * 1e-13);
  // delta(epsilon) is the mean of max(0, 1 - exp(epsilon - loss)). At each atom
  // from the top, `spent` is its value and `slope` is minus its derivative.
  double spent = infinite_mass_;
  if (spent > allowed) return std::numeric_limits<double>::infinity();
  double slope = 0;
  for (size_t i = atoms_.size(); i-- > 0 && atoms_[i].loss > 0;) {
    const double gap = atoms_[i].loss - (i > 0 ? atoms_[i - 1].loss : 0);
    slope += atoms_[i].mass;
    const double more = slope * -std::expm1(-gap);
    if (spent + more > allowed) {
      return std::max(0.0,
                      atoms_[i].loss + std::log1p((spent - allowed) / slope));
    }
    spent += more;
    slope *= std::exp(-gap);
  }
  return 0;
}

}  // namespace parley
