#include "common/features/step_weights.h"

#include <cmath>

#include "common/config/local_options.h"

namespace parley {
namespace {

// Returns 1 + r + ... + r^(terms − 1), accurately even if r is close to 1.
double GeometricSum(double log_r, double terms) {
  return log_r == 0 ? terms : std::expm1(terms * log_r) / std::expm1(log_r);
}

}  // namespace

// This is ‖a‖₁ of FedNova (Wang et al. 2020, section 5).
double EffectiveSteps(const v1::RunConfig& config, const v1::Task& task,
                      int64_t round, int64_t steps) {
  const v1::LocalAlgorithm& local = config.local();
  const auto tau = static_cast<double>(steps);
  // A velocity that is kept between rounds does not have to build up.
  if (const double rho = local.momentum();
      rho != 0 && !local.keep_optimizer_state()) {
    // a = (1 − ρ^τ, ..., 1 − ρ) / (1 − ρ)
    return (tau - rho * GeometricSum(std::log(rho), tau)) / (1 - rho);
  }
  if (local.proximal() == 0) return tau;
  const auto sent = task.values().find("step_size");
  const double step_size = sent != task.values().end()
                               ? sent->second
                               : StepSizeOf(local.step_size(), round, steps);
  // a = ((1 − α)^(τ − 1), ..., 1 − α, 1)
  const double alpha = step_size * local.proximal();
  return GeometricSum(alpha < 1 ? std::log1p(-alpha) : std::log(alpha - 1),
                      tau);
}

double StepDivisor(const v1::RunConfig& config, const v1::Task& task,
                   int64_t round, const v1::UpdateReady& answer) {
  if (answer.local_steps() < 1) return 0;
  const double steps =
      EffectiveSteps(config, task, round, answer.local_steps());
  // Steps that diverge fail by themselves, whatever their weight.
  return std::isfinite(steps) && steps > 0 ? steps : 1;
}

}  // namespace parley
