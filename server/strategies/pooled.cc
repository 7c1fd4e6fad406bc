// The mean of the updates with the weights rows / steps, which is FedNova with
// the harmonic mean of the steps as τ_eff. Unlike with the paper's arithmetic
// mean, the weights add up to 1, so the step cannot overshoot.
#include <memory>

#include "server/strategies/builtin_strategies.h"

namespace parley {
namespace {

// Counts steps in units of the first that are known. With equal steps, the
// arithmetic is then exactly FedAvg's.
class PooledWeighting final : public Weighting {
 public:
  Term Add(const v1::UpdateReady& header,
           absl::FunctionRef<double()> /*squared_norm*/) override {
    const double steps = header.step_divisor();
    if (unit_ == 0) unit_ = steps;
    const double factor = header.weight() / (steps > 0 ? steps / unit_ : 1);
    sum_ += factor;
    return {.factor = factor};
  }
  double Divisor() const override { return sum_; }

 private:
  double unit_ = 0;
  double sum_ = 0;
};

class PooledStrategy final : public Strategy {
 public:
  double Weight(const v1::UpdateReady& header) const override {
    return header.weight();
  }
  std::unique_ptr<Weighting> NewWeighting() const override {
    return std::make_unique<PooledWeighting>();
  }
};

}  // namespace

StrategyOr MakePooled(const v1::Aggregation& /*config*/) {
  return std::make_unique<PooledStrategy>();
}

}  // namespace parley
