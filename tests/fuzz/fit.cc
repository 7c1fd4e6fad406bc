// A run folder's fit.json, and the sums that Newton's method and the analyses
// after it get from clients.
#include <optional>
#include <vector>

#include "common/base/log.h"
#include "modules/statistics/fit/baselines.h"
#include "modules/statistics/fit/fit_analyses.h"
#include "modules/statistics/fit/fit_file.h"
#include "modules/statistics/fit/fit_result.h"
#include "modules/statistics/fit/fit_summary.h"
#include "modules/tables/prepare/set_sketch.h"
#include "tests/fuzz/tape.h"
#include "tests/fuzz/target.h"

namespace parley {
namespace {

// Returns one of three runs with two terms, which together make each request.
v1::RunConfig RunToFit(int kind) {
  v1::RunConfig config;
  v1::Model& model = *config.mutable_model();
  model.mutable_logistic()->set_bias(true);
  model.set_features(kind == 0 ? 1 : 2);
  config.mutable_stop()->set_rounds(50);
  v1::Newton& newton = *config.mutable_local()->mutable_newton();
  if (kind == 0) {
    newton.set_robust(true);
    newton.set_by_site(true);
  } else if (kind == 1) {
    newton.set_intercept_per_site(true);
    newton.set_ridge(1e-30);
  } else {
    model.mutable_cox();
    config.mutable_data()->set_formula("Surv(t, e) ~ x + y + strata(s)");
    newton.add_horizons(1);
    newton.set_hazards_test(v1::Newton::LOG);
  }
  newton.set_term_tests(kind != 1);
  return config;
}

std::optional<Derivatives> DistortedDerivatives(
    Tape& tape, int round, const FitShape& shape,
    const v1::FitRequest& request = {}) {
  const double slope = round < 4 ? 1.0 / (1 + round) : 0;
  Derivatives answer = {.log_likelihood = -29.0 + round,
                        .gradient = {slope, 0},
                        .information = {3, 1, 1, 2},
                        .rows = 20,
                        .events = 5,
                        .intercept_rows = 20};
  answer.extras.resize(request.kind() == v1::FitRequest::BASELINES
                           ? BaselineSums::kUncheckedSums
                           : BaselineSums::kSums * request.strata_size(),
                       5);
  if (request.capacity() > 0)
    answer.texts =
        MakeSetSketch({{"a\n", 1}, {tape.Text(), 1}}, request.capacity());
  v1::Tally told = TallyDerivatives(answer).ToProto();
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
  const v1::RunConfig config = RunToFit(tape.Below(3));
  (void)tape.Below(4);  // The seeds have an unused choice here.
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
      const v1::FitQuestion question = analyses.Question(state, 0);
      std::vector<Derivatives> sums;
      for (const v1::FitRequest& request : question.requests())
        sums.push_back(DistortedDerivatives(tape, round, design.shape, request)
                           .value_or(*at));
      if (sums.empty() ||
          !analyses.Take(sums, {*at, other.value_or(*at)}, state).ok()) {
        return;
      }
    } else if (const auto step = TakeNewtonStep(design, *at, state);
               !step.ok()) {
      return;
    } else if (*step) {
      const absl::StatusOr<v1::Fit> fit = FitOf(config, state, *at, **step);
      if (fit.ok()) analyses.Start(*fit, *at, **step, state);
    }
    PARLEY_CHECK(IsStateOf(design, state) && analyses.IsValid(state));
  }
}

}  // namespace parley
