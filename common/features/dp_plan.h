// What privacy.dp means for a run: its sampling rate, steps and noise. The
// coordinator and each client compute the plan for themselves.
#ifndef PARLEY_COMMON_FEATURES_DP_PLAN_H_
#define PARLEY_COMMON_FEATURES_DP_PLAN_H_

#include <cstdint>

#include "absl/status/statusor.h"
#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr int kMaxRenyiOrder = 8192;  // Of privacy.dp.renyi_orders.

// The survey's part of the budget, and what it leaves to the rounds, which may
// be planned with the survey's results.
struct SurveyBudget {
  double epsilon = 0;  // 0 if the run's survey measures nothing.
  double delta = 0;
  // Of the one Gaussian mechanism, without sampling, that uses all of it. A
  // question that takes the share s of it has this multiplier divided by √s.
  double noise_multiplier = 0;
  // With privacy.dp.compose_survey, the rounds keep GaussianMu for this slack
  // within `rounds_mu`. Otherwise they get the rest of epsilon and delta.
  double rounds_mu = 0;
  double rounds_slack = 0;
};

// `config` has its defaults, before or after the survey.
SurveyBudget SurveyBudgetOf(const v1::RunConfig& config);

struct DpPlan {
  bool per_client = false;  // The protected unit is a client.
  double clip_norm = 1;
  double delta = 0;  // Of the whole run, with the survey.
  SurveyBudget survey;
  bool composed = false;     // The run has a survey and compose_survey.
  double start_epsilon = 0;  // Of the initial model.

  double sampling_rate = 1;
  double batch_size = 1;  // The expected units in one client's step.
  int64_t steps = 1;      // Noised steps in one update.
  int64_t updates = 1;    // The most that one client may send.
  double noise_multiplier = 0;
  bool shares_noise = false;  // As SharesNoise.

  // The most that one client may send. Each is one Gaussian mechanism without
  // sampling.
  int64_t evaluations = 0;
  double evaluation_noise_multiplier = 0;
};

// Returns whether the clients of a secure sum each add only a share of an
// update's noise. Their updates are then integers on a fixed grid.
bool SharesNoise(const v1::RunConfig& config);

// `config` is valid and has privacy.dp. Returns FailedPrecondition if the plan
// needs privacy.dp.rows and that is not known yet, or InvalidArgument if no
// noise meets the budget. Thread-safe; recent results are cached.
absl::StatusOr<DpPlan> PlanDp(const v1::RunConfig& config);

// Returns the model's epsilon, with the survey and the initial model, for a
// client that has sent so many updates and evaluations.
double EpsilonAfter(const DpPlan& plan, int64_t updates, int64_t evaluations);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_DP_PLAN_H_
