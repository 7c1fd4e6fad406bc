// A run folder's fit.json, and the sums that Newton's method gets from clients.
#include "common/base/log.h"
#include "common/statistics/fit_file.h"
#include "common/statistics/fit_result.h"
#include "common/statistics/fit_summary.h"
#include "tests/fuzz/tape.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(fit) {
  if (const absl::StatusOr<v1::Fit> fit = FitFromJson(input); fit.ok()) {
    PARLEY_CHECK(FitFromJson(FitToJson(*fit)).ok());
    FitOfSummary(SummarizeFit(*fit, kUsualLevel).json).IgnoreError();
  }
  Tape tape(input);
  v1::RunConfig config;
  config.mutable_model()->mutable_logistic()->set_bias(true);
  config.mutable_model()->set_features(1);
  const FitDesign design = FitDesignOf(config);
  v1::NewtonState state = FirstNewtonState(design);
  for (int round = 0; round < 6; ++round) {
    const double slope = round < 4 ? 1.0 / (1 + round) : 0;
    v1::Tally told = TallyDerivatives({.log_likelihood = -9.0 + round,
                                       .gradient = {slope, 0},
                                       .information = {3, 1, 1, 2},
                                       .rows = 20,
                                       .events = 5})
                         .ToProto();
    tape.Distort(&told);
    const absl::StatusOr<Tally> tally = Tally::FromProto(told);
    if (!tally.ok()) continue;
    const absl::StatusOr<Derivatives> at = DerivativesOfTally(*tally, 2);
    if (!at.ok()) continue;
    const auto solution = TakeNewtonStep(design, *at, state);
    if (!solution.ok()) return;
    PARLEY_CHECK(IsStateOf(design, state));
    if (*solution) FitOf(config, state, *at, **solution).IgnoreError();
  }
}

}  // namespace parley
