// FedNova (Wang, Liu, Liang, Joshi and Poor 2020, "Tackling the Objective
// Inconsistency Problem in Heterogeneous Federated Optimization", section 5):
// d = τ_eff·Σ p_i·Δ_i/‖a_i‖₁ with τ_eff = Σ p_i·‖a_i‖₁. Here p_i is a client's
// share of the examples, and a_i has the coefficients with which its local
// gradients enter its update. With a proximal term, the authors' code takes
// τ_eff = Σ p_i·τ_i instead; this form keeps equal steps the same as FedProx.
#include <cmath>
#include <memory>

#include "absl/strings/str_cat.h"
#include "common/config/local_options.h"
#include "common/features/step_weights.h"
#include "server/strategies/builtin_strategies.h"

namespace parley {
namespace {

// Counts steps in units of the first update's. With equal steps, the arithmetic
// is then exactly FedAvg's.
class FedNovaWeighting final : public Weighting {
 public:
  Term Add(const v1::UpdateReady& header,
           absl::FunctionRef<double()>) override {
    const double steps = header.scalars().at(kEffectiveSteps);
    if (examples_ == 0) unit_ = steps;
    examples_ += header.weight();
    weighted_steps_ += header.weight() * (steps / unit_);
    return {.factor = header.weight() / (steps / unit_)};
  }
  double Divisor() const override {
    return examples_ * (examples_ / weighted_steps_);
  }

 private:
  double unit_ = 1;
  double examples_ = 0;
  double weighted_steps_ = 0;
};

class FedNovaStrategy final : public Strategy {
 public:
  double Weight(const v1::UpdateReady& header) const override {
    return header.weight();
  }
  std::unique_ptr<Weighting> NewWeighting() const override {
    return std::make_unique<FedNovaWeighting>();
  }
};

}  // namespace

absl::Status PrepareFedNovaAnswer(const v1::RunConfig& config,
                                  const v1::Task& task,
                                  v1::UpdateReady& answer) {
  const int64_t steps = answer.local_steps();
  if (steps < 1) {
    return absl::InvalidArgumentError(
        "the client did not report its number of local steps (local_steps), "
        "which aggregation.fed_nova requires");
  }
  if (config.has_local()) {
    const v1::LocalAlgorithm& local = config.local();
    // The count multiplies the other clients' updates, through τ_eff.
    const int64_t planned = PlannedSteps(
        SolverOptionsOf(local),
        static_cast<int64_t>(std::ceil(std::fmin(answer.weight(), 1e15))));
    if (steps > planned) {
      return absl::InvalidArgumentError(absl::StrCat(
          "the client reported ", steps, " local steps, but the run file ",
          "allows ", planned, " for its ", answer.weight(), " examples"));
    }
  }
  const double effective =
      EffectiveSteps(config, task, answer.task().round(), steps);
  if (!std::isfinite(effective) || effective <= 0) {
    return absl::InvalidArgumentError(
        "aggregation.fed_nova cannot normalize local steps that diverge; lower "
        "local.proximal or the step size");
  }
  (*answer.mutable_scalars())[kEffectiveSteps] = effective;
  return absl::OkStatus();
}

StrategyOr MakeFedNova(const v1::Aggregation&) {
  return std::make_unique<FedNovaStrategy>();
}

}  // namespace parley
