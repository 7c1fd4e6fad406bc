#include "common/features/dp_plan.h"

#include <algorithm>
#include <cmath>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/config/dp_target.h"
#include "common/config/local_options.h"
#include "common/config/run_queries.h"
#include "common/config/saturating.h"
#include "common/config/workload.h"
#include "common/privacy/accountant.h"

namespace parley {
namespace {

// Rounds up to four digits, so that machines whose math libraries differ in the
// last bits nearly always agree on the noise.
double RoundNoiseUp(double multiplier) {
  const double scale = std::pow(10, 3 - std::floor(std::log10(multiplier)));
  return std::ceil(multiplier * scale) / scale;
}

// Returns 0 if they depend on privacy.dp.rows and that is not known.
int64_t NoisedSteps(const v1::RunConfig& config) {
  const v1::LocalAlgorithm& local = config.local();
  if (!ProtectsRows(config) || !WorkloadOf(config).samples_rows) return 1;
  if (local.has_gd()) return local.gd().steps();
  if (!local.sgd().has_epochs()) return local.sgd().steps();
  if (!config.privacy().dp().has_rows()) return 0;
  const double batches =
      std::max(1.0, static_cast<double>(config.privacy().dp().rows()) /
                        static_cast<double>(local.sgd().batch_size()));
  return static_cast<int64_t>(
      std::clamp(std::ceil(local.sgd().epochs() * batches - 1e-9), 1.0, 1e12));
}

std::vector<GaussianSteps> MechanismsOf(const DpPlan& plan, int64_t updates,
                                        int64_t evaluations) {
  std::vector<GaussianSteps> mechanisms;
  if (updates > 0) {
    mechanisms.push_back({plan.sampling_rate, plan.noise_multiplier,
                          Times(plan.steps, updates)});
  }
  if (evaluations > 0) {
    mechanisms.push_back({1, plan.evaluation_noise_multiplier, evaluations});
  }
  return mechanisms;
}

// Sets the plan's two noise multipliers so that together they meet the budget.
void FindNoise(const v1::Dp& dp, DpPlan& plan) {
  const SurveyBudget& survey = plan.survey;
  const auto factor = [&](int64_t updates, int64_t evaluations) {
    const auto mechanisms = MechanismsOf(plan, updates, evaluations);
    return plan.composed
               ? CalibrateNoiseToMu(mechanisms, survey.rounds_mu,
                                    survey.rounds_slack, dp.renyi_orders())
               : CalibrateNoise(mechanisms, dp.epsilon() - survey.epsilon,
                                dp.delta() - survey.delta);
  };
  plan.noise_multiplier = 1;
  plan.noise_multiplier = factor(plan.updates, 0);
  if (plan.evaluations > 0 && std::isfinite(plan.noise_multiplier)) {
    // The inverse variances of Gaussian mechanisms add up, so a share s takes
    // 1/√s of the noise that would use the whole budget. With sampling this is
    // only nearly so, and the last calibration makes it exact.
    plan.evaluation_noise_multiplier = 1;
    plan.evaluation_noise_multiplier =
        factor(0, plan.evaluations) / std::sqrt(dp.evaluation_share());
    plan.noise_multiplier /= std::sqrt(1 - dp.evaluation_share());
    const double both = factor(plan.updates, plan.evaluations);
    plan.noise_multiplier *= both;
    plan.evaluation_noise_multiplier =
        RoundNoiseUp(plan.evaluation_noise_multiplier * both);
  }
  plan.noise_multiplier = RoundNoiseUp(plan.noise_multiplier);
  // The accountant's grid moves with the noise, so rounding up may have raised
  // the bound slightly. The sites' ledgers check it exactly.
  while (
      plan.composed &&
      std::isfinite(plan.noise_multiplier + plan.evaluation_noise_multiplier) &&
      GaussianMu(MechanismsOf(plan, plan.updates, plan.evaluations),
                 survey.rounds_slack) > survey.rounds_mu) {
    plan.noise_multiplier = RoundNoiseUp(plan.noise_multiplier * 1.001);
    if (plan.evaluations == 0) continue;
    plan.evaluation_noise_multiplier =
        RoundNoiseUp(plan.evaluation_noise_multiplier * 1.001);
  }
}

// A classifier's gradient is bounded, and its loss has a curvature of at most
// 1/4. Clipping at a quarter of the target's deviation makes a regression
// stable at the same step sizes.
double ClipNormOf(const v1::RunConfig& config) {
  const v1::Dp& dp = config.privacy().dp();
  if (!dp.target().has_deviation() || !WorkloadOf(config).samples_rows) {
    return dp.clip_norm();
  }
  const double offset = HasIntercept(config.model()) ? 0 : dp.target().mean();
  return dp.clip_norm() * std::sqrt(TargetVariance(dp) + offset * offset) / 4;
}

}  // namespace

SurveyBudget SurveyBudgetOf(const v1::RunConfig& config) {
  const v1::Dp& dp = config.privacy().dp();
  if (dp.survey_share() == 0) return {};
  SurveyBudget budget = {.epsilon = dp.survey_share() * dp.epsilon(),
                         .delta = dp.survey_share() * dp.delta()};
  budget.noise_multiplier = RoundNoiseUp(
      CalibrateNoise({GaussianSteps()}, budget.epsilon, budget.delta));
  budget.rounds_slack = (dp.delta() - budget.delta) / 3;
  const double whole = CalibrateNoise({GaussianSteps()}, dp.epsilon(),
                                      dp.delta() - budget.rounds_slack);
  budget.rounds_mu = std::sqrt(std::max(
      0.0, 1 / (whole * whole) -
               1 / (budget.noise_multiplier * budget.noise_multiplier)));
  return budget;
}

bool SharesNoise(const v1::RunConfig& config) {
  const v1::Privacy& privacy = config.privacy();
  if (!privacy.has_secure_sum() || !privacy.has_dp()) return false;
  return !ProtectsRows(config) ||
         (NoisedSteps(config) == 1 &&
          TakesPlainSteps(SolverOptionsOf(config.local())));
}

absl::StatusOr<DpPlan> PlanDp(const v1::RunConfig& config) {
  const v1::Dp& dp = config.privacy().dp();
  DpPlan plan;
  plan.per_client = !ProtectsRows(config);
  // Trees sum over all rows, however many there are.
  if (!plan.per_client && WorkloadOf(config).samples_rows) {
    if (!dp.has_rows()) {
      return absl::FailedPreconditionError(
          "the noise cannot be planned until the clients' rows have been "
          "counted: set privacy.dp.rows");
    }
    const int64_t batch =
        config.local().has_sgd()
            ? std::min(dp.rows(), config.local().sgd().batch_size())
            : dp.rows();
    plan.batch_size = static_cast<double>(batch);
    plan.sampling_rate = plan.batch_size / static_cast<double>(dp.rows());
  }
  plan.clip_norm = ClipNormOf(config);
  plan.delta = dp.delta();
  plan.survey = SurveyBudgetOf(config);
  plan.composed = dp.compose_survey() && plan.survey.epsilon > 0;
  plan.start_epsilon = dp.start().epsilon();
  plan.steps = NoisedSteps(config);
  plan.shares_noise = SharesNoise(config);
  const int64_t rounds = config.stop().rounds();
  plan.updates = dp.has_rounds_per_client()
                     ? std::min(rounds, dp.rounds_per_client())
                     : rounds;
  if (config.evaluation().held_out()) {
    // A client evaluates in the rounds in which it trains.
    const int64_t every = config.evaluation().every();
    plan.evaluations =
        std::min(plan.updates, every == 0 ? 1 : (rounds + every - 1) / every);
  }
  FindNoise(dp, plan);
  if (!std::isfinite(plan.noise_multiplier + plan.evaluation_noise_multiplier +
                     plan.survey.noise_multiplier)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "no noise meets privacy.dp.epsilon ", dp.epsilon(), " and delta ",
        dp.delta(), " in ", plan.updates, " rounds of ", plan.steps,
        " steps: raise the budget, or plan fewer steps"));
  }
  return plan;
}

double EpsilonAfter(const DpPlan& plan, int64_t updates, int64_t evaluations) {
  const std::vector<GaussianSteps> mechanisms =
      MechanismsOf(plan, updates, plan.evaluations > 0 ? evaluations : 0);
  const SurveyBudget& survey = plan.survey;
  if (mechanisms.empty()) return plan.start_epsilon + survey.epsilon;
  if (!plan.composed) {
    return plan.start_epsilon + survey.epsilon +
           PlannedEpsilon(mechanisms, plan.delta - survey.delta);
  }
  const GaussianSteps rounds = {
      .noise_multiplier = 1 / GaussianMu(mechanisms, survey.rounds_slack)};
  return plan.start_epsilon +
         PlannedEpsilon({{.noise_multiplier = survey.noise_multiplier}, rounds},
                        plan.delta - survey.rounds_slack);
}

}  // namespace parley
