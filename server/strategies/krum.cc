// Krum and Multi-Krum (Blanchard, El Mhamdi, Guerraoui and Stainer 2017,
// "Machine Learning with Adversaries: Byzantine Tolerant Gradient Descent",
// sections 4 and 6): the mean of the `keep` updates with the lowest scores
// s(i) = Σ ‖Δ_i − Δ_j‖², summed over the n − f − 2 updates j nearest to i. Of
// equal scores, the first in cohort order wins.
#include <algorithm>
#include <numeric>
#include <utility>
#include <vector>

#include "server/strategies/selecting_mean.h"

namespace parley {
namespace {

class KrumStrategy final : public SelectingMean {
 public:
  explicit KrumStrategy(const v1::Krum& config)
      : faulty_(config.faulty()), keep_(config.keep()) {}

  void Select(const UpdateGeometry& geometry,
              std::vector<UpdateView>& updates) const override {
    std::vector<size_t> order(updates.size());
    std::iota(order.begin(), order.end(), 0);
    const std::vector<double> scores =
        KrumScores(geometry.SquaredDistances(updates), order, faulty_,
                   geometry.executor());
    std::ranges::sort(order, {},
                      [&](size_t i) { return std::pair(scores[i], i); });
    order.resize(std::min(keep_, order.size()));
    std::ranges::sort(order);
    for (size_t i = 0; i < order.size(); ++i) updates[i] = updates[order[i]];
    updates.resize(order.size());
  }

 private:
  const int64_t faulty_;
  const size_t keep_;
};

}  // namespace

StrategyOr MakeKrum(const v1::Aggregation& config) {
  return std::make_unique<KrumStrategy>(config.krum());
}

}  // namespace parley
