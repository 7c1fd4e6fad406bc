#include "common/config/dp_plan.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <map>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/mutex.h"
#include "common/config/build.h"
#include "common/config/saturating.h"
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
  if (!ProtectsRows(config)) return 1;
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

// Sets the plan's two noise multipliers so that together they meet `epsilon`.
void FindNoise(double epsilon, double evaluation_share, DpPlan& plan) {
  const double delta = plan.delta - plan.survey.delta;
  const auto factor = [&](int64_t updates, int64_t evaluations) {
    return CalibrateNoise(MechanismsOf(plan, updates, evaluations), epsilon,
                          delta);
  };
  plan.noise_multiplier = 1;
  plan.noise_multiplier = factor(plan.updates, 0);
  if (plan.evaluations > 0 && std::isfinite(plan.noise_multiplier)) {
    // The inverse variances of Gaussian mechanisms add up, so a share s takes
    // 1/√s of the noise that would use the whole budget. With sampling this is
    // only nearly so, and the last calibration makes it exact.
    plan.evaluation_noise_multiplier = 1;
    plan.evaluation_noise_multiplier =
        factor(0, plan.evaluations) / std::sqrt(evaluation_share);
    plan.noise_multiplier /= std::sqrt(1 - evaluation_share);
    const double both = factor(plan.updates, plan.evaluations);
    plan.noise_multiplier *= both;
    plan.evaluation_noise_multiplier =
        RoundNoiseUp(plan.evaluation_noise_multiplier * both);
  }
  plan.noise_multiplier = RoundNoiseUp(plan.noise_multiplier);
}

// As FindNoise. The simulator's clients all ask for the same plan.
void FindNoiseOnce(double epsilon, double evaluation_share, DpPlan& plan) {
  constexpr size_t kMaxCached = 64;
  using Question = std::array<double, 6>;
  static auto& mutex = *new Mutex;
  static auto& cache = *new std::map<Question, std::array<double, 2>>;
  const Question question = {
      epsilon,
      plan.delta - plan.survey.delta,
      evaluation_share,
      plan.sampling_rate,
      static_cast<double>(Times(plan.steps, plan.updates)),
      static_cast<double>(plan.evaluations)};
  const MutexLock lock(mutex);
  if (const auto known = cache.find(question); known != cache.end()) {
    plan.noise_multiplier = known->second[0];
    plan.evaluation_noise_multiplier = known->second[1];
    return;
  }
  FindNoise(epsilon, evaluation_share, plan);
  if (cache.size() == kMaxCached) cache.clear();
  cache[question] = {plan.noise_multiplier, plan.evaluation_noise_multiplier};
}

}  // namespace

SurveyBudget SurveyBudgetOf(const v1::RunConfig& config) {
  const v1::Dp& dp = config.privacy().dp();
  if (dp.survey_share() == 0) return {};
  SurveyBudget budget = {.epsilon = dp.survey_share() * dp.epsilon(),
                         .delta = dp.survey_share() * dp.delta()};
  budget.noise_multiplier = RoundNoiseUp(
      CalibrateNoise({GaussianSteps()}, budget.epsilon, budget.delta));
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
  if (!plan.per_client) {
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
  plan.clip_norm = dp.clip_norm();
  plan.delta = dp.delta();
  plan.survey = SurveyBudgetOf(config);
  plan.steps = NoisedSteps(config);
  plan.shares_noise = SharesNoise(config);
  const int64_t rounds = config.stop().rounds();
  plan.updates = dp.has_rounds_per_client()
                     ? std::min(rounds, dp.rounds_per_client())
                     : rounds;
  if (config.evaluation().federated()) {
    // A client evaluates in the rounds in which it trains.
    const int64_t every = config.evaluation().every();
    plan.evaluations =
        std::min(plan.updates, every == 0 ? 1 : (rounds + every - 1) / every);
  }
  FindNoiseOnce(dp.epsilon() - plan.survey.epsilon, dp.evaluation_share(),
                plan);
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
  if (mechanisms.empty()) return plan.survey.epsilon;
  return plan.survey.epsilon +
         PlannedEpsilon(mechanisms, plan.delta - plan.survey.delta);
}

}  // namespace parley
