// Bulyan (El Mhamdi, Guerraoui and Rouault 2018, "The Hidden Vulnerability of
// Distributed Learning in Byzantium", section 4). Krum selects θ = n − 2f
// updates, one at a time from those that remain. Each coordinate is then the
// mean of the β = θ − 2f selected values that are closest to their median.
#include <algorithm>
#include <numeric>
#include <utility>
#include <vector>

#include "common/base/log.h"
#include "server/strategies/order_statistics.h"
#include "server/strategies/selecting_mean.h"

namespace parley {
namespace {

class BulyanStrategy final : public SelectingMean {
 public:
  explicit BulyanStrategy(int64_t faulty) : faulty_(faulty) {}

  void Select(const UpdateGeometry& geometry,
              std::vector<UpdateView>& updates) const override {
    PARLEY_CHECK(std::ssize(updates) > 4 * faulty_);  // See MinUpdates.
    const auto distances = geometry.SquaredDistances(updates);
    std::vector<size_t> remaining(updates.size());
    std::iota(remaining.begin(), remaining.end(), 0);
    std::vector<UpdateView> selected;
    while (std::ssize(remaining) > 2 * faulty_) {
      const std::vector<double> scores =
          KrumScores(distances, remaining, faulty_, geometry.executor());
      const auto best = std::ranges::min_element(scores) - scores.begin();
      selected.push_back(updates[remaining[best]]);
      remaining.erase(remaining.begin() + best);
    }
    updates = std::move(selected);
  }

  void Combine(absl::Span<const UpdateView> updates, int64_t begin, int64_t end,
               Executor* executor, double* out) const override {
    const auto statistic = [this](absl::Span<double> x) {
      std::ranges::sort(x);
      const double median =
          std::midpoint(x[(x.size() - 1) / 2], x[x.size() / 2]);
      for (int64_t i = 0; i < 2 * faulty_; ++i) {
        median - x.front() > x.back() - median ? x.remove_prefix(1)
                                               : x.remove_suffix(1);
      }
      return std::accumulate(x.begin(), x.end(), 0.0) /
             static_cast<double>(x.size());
    };
    PerCoordinate(updates, begin, end, executor, statistic, out);
  }

 private:
  const int64_t faulty_;
};

}  // namespace

StrategyOr MakeBulyan(const v1::Aggregation& config) {
  return std::make_unique<BulyanStrategy>(config.bulyan().faulty());
}

}  // namespace parley
