// A run folder's fit.json, and the sums that Newton's method and the analyses
// after it get from clients.
#include <optional>
#include <vector>

#include "common/base/log.h"
#include "modules/statistics/fit/fit_analyses.h"
#include "modules/statistics/fit/fit_file.h"
#include "modules/statistics/fit/fit_result.h"
#include "modules/statistics/fit/fit_summary.h"
#include "tests/fuzz/tape.h"
#include "tests/fuzz/target.h"

namespace parley {
namespace {

std::optional<Derivatives> DistortedDerivatives(Tape& tape, int round,
                                                const FitShape& shape) {
  const double slope = round < 4 ? 1.0 / (1 + round) : 0;
  v1::Tally told = TallyDerivatives({.log_likelihood = -29.0 + round,
                                     .gradient = {slope, 0},
                                     .information = {3, 1, 1, 2},
                                     .rows = 20,
                                     .events = 5})
                       .ToProto();
  tape.Distort(&told);
  const absl::StatusOr<Tally> tally = Tally::FromProto(told);
  if (!tally.ok()) return std::nullopt;
  const absl::StatusOr<Derivatives> at = DerivativesOfTally(*tally, shape);
  return at.ok() ? std::optional(*at) : std::nullopt;
}

}  // namespace

PARLEY_FUZZ(fit) {
  if (const absl::StatusOr<v1::Fit> fit = FitFromJson(input); fit.ok()) {
    PARLEY_CHECK(FitFromJson(FitToJson(*fit)).ok());
    FitOfSummary(SummarizeFit({*fit}, kUsualLevel).json).IgnoreError();
  }
  Tape tape(input);
  v1::RunConfig config;
  config.mutable_model()->mutable_logistic()->set_bias(true);
  config.mutable_model()->set_features(1);
  config.mutable_stop()->set_rounds(50);
  v1::Newton& newton = *config.mutable_local()->mutable_newton();
  newton.set_robust(true);
  newton.set_by_site(true);
  newton.set_term_tests(true);
  const FitDesign design = FitDesignOf(config);
  const FitAnalyses analyses(&config, &design);
  v1::NewtonState state = FirstNewtonState(design);
  state.add_sites("a");
  state.add_sites("b");
  for (int round = 0; round < 12; ++round) {
    const auto at = DistortedDerivatives(tape, round, design.shape);
    if (!at) continue;
    if (state.has_progress()) {
      const auto other = DistortedDerivatives(tape, round, design.shape);
      const std::vector<Derivatives> sums(
          analyses.Question(state, 0).requests_size(), *at);
      if (sums.empty() ||
          !analyses.Take(sums, {*at, other.value_or(*at)}, state).ok()) {
        return;
      }
    } else if (const auto step = TakeNewtonStep(design, *at, state);
               !step.ok()) {
      return;
    } else if (*step) {
      const absl::StatusOr<v1::Fit> fit = FitOf(config, state, *at, **step);
      if (fit.ok())
        analyses.Start(*fit, *at, **step, /*has_site_effects=*/true, state);
    }
    PARLEY_CHECK(IsStateOf(design, state) && analyses.IsValid(state));
  }
}

}  // namespace parley
