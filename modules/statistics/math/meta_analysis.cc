#include "modules/statistics/math/meta_analysis.h"

#include <Eigen/Core>
#include <cmath>
#include <utility>
#include <vector>

#include "modules/statistics/math/distributions.h"

namespace parley {
namespace {

// The model in which the estimates `y` have the variances `v` + τ².
struct RandomEffects {
  RandomEffects(const Eigen::ArrayXd& y, const Eigen::ArrayXd& v, double tau2)
      : tau_squared(tau2),
        weights((v + tau2).inverse()),
        total(weights.sum()),
        mean((weights * y).sum() / total),
        q((weights * (y - mean).square()).sum()),
        trace((weights * (total - weights)).sum() / total),
        objective(weights.log().sum() - std::log(total) - q),
        slope((weights * (y - mean)).square().sum() - trace) {}

  double tau_squared;
  Eigen::ArrayXd weights;
  double total, mean, q, trace;
  // Twice the restricted log-likelihood, and its derivative by τ² (Viechtbauer
  // 2005).
  double objective, slope;
};

// The restricted likelihood may have several maxima, so this brackets them on a
// geometric grid, and refines each by bisection.
RandomEffects MaximizeRestricted(const Eigen::ArrayXd& y,
                                 const Eigen::ArrayXd& v) {
  const double range = y.maxCoeff() - y.minCoeff();
  const double limit = 4 * (range * range + v.maxCoeff());
  RandomEffects best(y, v, 0);
  RandomEffects below = best;
  while (below.tau_squared < limit) {
    RandomEffects above(y, v, 1.2 * below.tau_squared + v.minCoeff() / 16);
    if (below.slope > 0 && above.slope <= 0) {
      double high = above.tau_squared;
      for (int i = 0; i < 60; ++i) {
        RandomEffects middle(y, v, (below.tau_squared + high) / 2);
        if (middle.slope > 0) {
          below = std::move(middle);
        } else {
          high = middle.tau_squared;
        }
      }
      if (below.objective > best.objective) best = below;
    }
    below = std::move(above);
  }
  return best;
}

}  // namespace

void AddMetaAnalysis(v1::FitTerm& term) {
  std::vector<v1::SiteEstimate*> sites;
  for (v1::SiteEstimate& site : *term.mutable_by_site()) {
    if (site.failure().empty()) sites.push_back(&site);
  }
  const auto count = static_cast<int>(sites.size());
  if (count < 2) return;
  Eigen::ArrayXd y(count);
  Eigen::ArrayXd v(count);
  for (int i = 0; i < count; ++i) {
    y[i] = sites[i]->coefficient();
    v[i] = sites[i]->standard_error() * sites[i]->standard_error();
  }
  // This keeps the squares of the weights in range, whatever the unit is.
  const double unit = std::sqrt(v.minCoeff());
  y /= unit;
  v /= unit * unit;
  if (!(y.square() + v).allFinite()) return;
  const RandomEffects common(y, v, 0);
  const RandomEffects random = MaximizeRestricted(y, v);
  for (int i = 0; i < count; ++i) {
    sites[i]->set_weight(random.weights[i] / random.total);
  }
  v1::MetaAnalysis& result = *term.mutable_meta_analysis();
  result.set_sites(count);
  result.set_coefficient(unit * random.mean);
  result.set_standard_error(unit / std::sqrt(random.total));
  result.set_tau_squared(unit * unit * random.tau_squared);
  // The typical variance within a site (Higgins and Thompson 2002).
  const double within = (count - 1) / common.trace;
  result.set_i_squared(random.tau_squared / (random.tau_squared + within));
  result.set_q(common.q);
  result.set_q_p_value(ChiSquaredTail(common.q, count - 1));
}

}  // namespace parley
