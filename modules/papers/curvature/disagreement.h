// The offsets δ_j = w_j − w̄ of m peers' models from their mean, and samples ε
// ~ N(0, Ξ), Ξ = (1/m) Σ δ_j δ_jᵀ (arXiv 2306.02913). Ξ is never formed.
#ifndef PARLEY_MODULES_PAPERS_CURVATURE_DISAGREEMENT_H_
#define PARLEY_MODULES_PAPERS_CURVATURE_DISAGREEMENT_H_

#include <cstdint>
#include <vector>

#include "common/base/random.h"
#include "common/model/parameters.h"
#include "modules/papers/curvature/point.h"

namespace parley {

// Immutable.
class Disagreement {
 public:
  // Borrows the models. There must be at least one, all of the same length.
  // Only their first `learned` elements count, or all if that is negative.
  explicit Disagreement(std::vector<const ParameterVector*> models,
                        int64_t learned = -1);

  int peers() const { return static_cast<int>(models_.size()); }
  const Point& mean() const { return mean_; }
  // Returns δ_j, which is exactly 0 if all models are equal.
  Point Offset(int peer) const;
  // Returns ε = Σ z_j δ_j/√m, which is N(0, Ξ) if z is N(0, I).
  Point Perturbation(const Point& z) const;

 private:
  const std::vector<const ParameterVector*> models_;
  Point mean_;
};

// One sample for estimating E f(z) − f(0), z ~ N(0, I) in m dimensions, as
//   weight · Σ_k (f(z_k) + f(−z_k) − 2·f(0)).
// The z_k are m random orthogonal vectors of length ρ, with ρ² ~ χ²(m + 2), and
// weight = 1/(2ρ²). The estimate is unbiased because m/ρ² times the density of
// χ²(m + 2) is that of χ²(m). Each sample is exact for polynomials up to degree
// 3 because Σ z_k z_kᵀ = ρ²·I. Independent z would leave second-order noise,
// which hides the third-order term.
struct NormalDraw {
  std::vector<Point> z;
  double weight = 0;
};
NormalDraw DrawNormal(int dimensions, Rng& rng);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_CURVATURE_DISAGREEMENT_H_
