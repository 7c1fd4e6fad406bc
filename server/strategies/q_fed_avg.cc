// q-FedAvg (Li, Sanjabi, Beirami and Smith 2020, "Fair Resource Allocation in
// Federated Learning", algorithm 2). With F_k a client's loss at the round's
// model and Δ_k its update, d = Σ F_k^q·L·Δ_k / Σ h_k, where
// h_k = q·F_k^(q − 1)·‖L·Δ_k‖² + L·F_k^q.
#include <algorithm>
#include <cmath>
#include <memory>

#include "absl/strings/str_cat.h"
#include "common/model/shared_loss.h"
#include "server/strategies/builtin_strategies.h"

namespace parley {
namespace {

constexpr double kMinStartLoss = 1e-10;  // h_k may be infinite at a loss of 0.

// Divides both sums by L·max F_k^q, so that no power overflows.
class QFedAvgWeighting final : public Weighting {
 public:
  explicit QFedAvgWeighting(const v1::QFedAvg& config)
      : q_(config.q()), lipschitz_(config.lipschitz()) {}

  Term Add(const v1::UpdateReady& header,
           absl::FunctionRef<double()> squared_norm) override {
    const double loss =
        std::max(header.scalars().at(kStartLoss), kMinStartLoss);
    const double highest = std::max(highest_, loss);
    const Term term = {.factor = std::pow(loss / highest, q_),
                       .rescale = std::pow(highest_ / highest, q_)};
    highest_ = highest;
    // A factor of 0 cancels even a norm that has overflowed.
    h_ = term.rescale > 0 ? term.rescale * h_ : 0;
    h_ += term.factor;
    if (q_ > 0 && term.factor > 0) {
      h_ += squared_norm() * term.factor * q_ * lipschitz_ / loss;
    }
    return term;
  }
  double Divisor() const override { return h_; }

 private:
  const double q_, lipschitz_;
  double highest_ = 0;  // Of the losses so far.
  double h_ = 0;
};

class QFedAvgStrategy final : public Strategy {
 public:
  explicit QFedAvgStrategy(const v1::Aggregation& config)
      : config_(config.q_fed_avg()) {}

  double Weight(const v1::UpdateReady&) const override { return 1; }
  std::unique_ptr<Weighting> NewWeighting() const override {
    return std::make_unique<QFedAvgWeighting>(config_);
  }

 private:
  const v1::QFedAvg config_;
};

}  // namespace

absl::Status CheckQFedAvgAnswer(const v1::UpdateReady& answer) {
  const auto loss = answer.scalars().find(kStartLoss);
  if (loss == answer.scalars().end()) {
    return absl::InvalidArgumentError(
        absl::StrCat("the client did not report the metric '", kStartLoss,
                     "', its training loss before the first step, which "
                     "aggregation.q_fed_avg requires"));
  }
  if (loss->second >= 0) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("the reported metric '", kStartLoss, "' is ", loss->second,
                   "; aggregation.q_fed_avg requires a loss of at least 0"));
}

StrategyOr MakeQFedAvg(const v1::Aggregation& config) {
  return std::make_unique<QFedAvgStrategy>(config);
}

}  // namespace parley
