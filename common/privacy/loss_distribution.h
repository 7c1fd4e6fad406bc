// The distribution of a mechanism's privacy loss on a grid, rounded so that no
// epsilon, alone or after composition, is understated.
//
// Mass between two points of the grid is divided between them as in "Connect
// the Dots" (Doroshenko et al. 2022). The grid is fine near the mean and
// coarser in the tails, and each composition gets a new one, so a few hundred
// points serve any number of steps. Convolutions are direct sums of positive
// terms. Unlike an FFT, they keep the relative precision of the smallest
// masses.
#ifndef PARLEY_COMMON_PRIVACY_LOSS_DISTRIBUTION_H_
#define PARLEY_COMMON_PRIVACY_LOSS_DISTRIBUTION_H_

#include <memory>
#include <vector>

namespace parley {

// Immutable.
class LossDistribution {
 public:
  // Whether the output comes from the data with the protected unit and is
  // compared with the data without it, or the reverse.
  enum class Neighbour { kRemove, kAdd };

  // Returns the loss of one Gaussian mechanism on a Poisson sample. Masses that
  // are negligible beside `delta` are counted as an infinite loss.
  static LossDistribution OfGaussian(double sampling_rate,
                                     double noise_multiplier,
                                     Neighbour neighbour, double delta);

  // Returns the loss of both mechanisms together. They have the same `delta`.
  LossDistribution Compose(const LossDistribution& other) const;

  // Returns the loss of all parts together. There is at least one part, and all
  // have the same `delta`.
  static LossDistribution OfAll(
      std::vector<std::shared_ptr<const LossDistribution>> parts);

  // Returns the least epsilon of at least 0, or infinity.
  double Epsilon() const;

  // Returns the least mu such that, at every epsilon of at least 0, this loss's
  // delta exceeds that of a Gaussian mechanism with the sensitivity mu by at
  // most `delta`. Returns infinity if there is none.
  double Mu() const;

 private:
  struct Atom {
    double loss;
    double mass;
  };

  // `atoms` ascend. Negligible ones are moved to a higher loss.
  LossDistribution(const std::vector<Atom>& atoms, double infinite_mass,
                   double steps, double delta, int density);

  // Returns ascending atoms without mass that reach from `low` to `high`.
  static std::vector<Atom> Grid(double low, double high, double mean,
                                double spread, int density);

  LossDistribution Compose(const LossDistribution& other, int density) const;

  std::vector<Atom> atoms_;
  double infinite_mass_;
  double steps_;  // How many mechanisms were composed.
  double delta_;
  int density_;  // The grid's spacing doubles after so many points.
  double mean_ = 0;
  double spread_ = 0;  // The mean distance from the mean.
};

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_LOSS_DISTRIBUTION_H_
