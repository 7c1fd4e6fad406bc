#include "common/costs/explain_privacy.h"

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/local_options.h"
#include "common/config/privacy_text.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/costs/explain.h"
#include "common/features/dp_plan.h"
#include "common/privacy/sum_member.h"

namespace parley {
namespace {

void AddFact(std::string& text, absl::string_view name,
             absl::string_view value) {
  absl::StrAppendFormat(&text, "#   %-28s%s\n", name, value);
}

std::string Counted(int64_t count, absl::string_view noun) {
  return absl::StrCat(count, " ", noun, count == 1 ? "" : "s");
}

Json ExplainSecureSum(const v1::RunConfig& config, std::string& text) {
  const SumGraph graph =
      SumGraph::Of(static_cast<int32_t>(PlanCohort(config).asked));
  // For each neighbour, a client receives two keys of 32 bytes, sends and
  // receives sealed shares, and sends one share to open the sum.
  const auto bytes = static_cast<int64_t>(
      graph.degree * (2 * 32 + 2 * kDealtBytes + kShareBytes));
  const int32_t may_lose = graph.size - graph.survivors;
  text += "\n# Secure sum:\n";
  AddFact(
      text, "clients in a sum",
      absl::StrCat(graph.size, ", each with ", graph.degree, " neighbours"));
  AddFact(text, "threshold",
          absl::StrCat(graph.threshold, " shares recover a client's secret"));
  AddFact(text, "clients that may be lost",
          absl::StrCat(may_lose, " in a round; a sum is opened only with ",
                       graph.survivors, " or more"));
  AddFact(text, "keys and shares per client",
          absl::StrCat(FormatBytes(bytes),
                       " per sum, plus the neighbours' certificates"));
  AddFact(text, "masked updates",
          "as large as plain ones, rounded to integers");
  AddFact(text, "extra memory",
          "one update at the coordinator and at each client");
  AddFact(text, "results by client",
          "none; row counts, losses and measures are summed");
  if (config.model().has_custom()) {
    AddFact(text, "tensors with merge: COPY", "keep their initial values");
  }
  return Json::Object()
      .Set("clients", graph.size)
      .Set("neighbours", graph.degree)
      .Set("threshold", graph.threshold)
      .Set("may_lose", may_lose)
      .Set("key_bytes_per_client", bytes);
}

// Returns the changes to the run file with which its clients would share noise.
std::string WayToShareNoise(const v1::RunConfig& config) {
  std::vector<std::string> changes;
  v1::RunConfig changed = config;
  if (config.has_gossip()) changes.emplace_back("remove gossip");
  if (!config.privacy().has_secure_sum()) {
    changes.emplace_back("add privacy.secure_sum");
    changed.mutable_privacy()->mutable_secure_sum();
  }
  const v1::LocalAlgorithm& local = config.local();
  if (ProtectsRows(config) && !TakesPlainSteps(SolverOptionsOf(local))) {
    changes.emplace_back(
        "remove momentum, weight_decay, proximal, clip_norm and adam_w from "
        "local");
    changed.clear_local();
    if (local.has_gd()) *changed.mutable_local()->mutable_gd() = local.gd();
    if (local.has_sgd()) *changed.mutable_local()->mutable_sgd() = local.sgd();
  }
  if (!SharesNoise(changed)) {
    changes.push_back(
        absl::StrCat("set local.", local.has_gd() ? "gd" : "sgd", ".steps: 1"));
  }
  return absl::StrJoin(changes, "; ");
}

Json PlanToJson(const v1::RunConfig& config, const DpPlan& plan) {
  Json json = Json::Object();
  if (const v1::Dp& dp = config.privacy().dp(); dp.has_rows()) {
    json.Set("rows", dp.rows());
  }
  json.Set("sampling_rate", plan.sampling_rate)
      .Set("steps_per_round", plan.steps)
      .Set("noise_multiplier", plan.noise_multiplier)
      .Set("evaluation_noise_multiplier", plan.evaluation_noise_multiplier);
  return json;
}

void ExplainBudget(const v1::Dp& dp, const DpPlan& plan, std::string& text) {
  AddFact(text, "protected unit",
          absl::StrCat("one ", ProtectedUnit(dp),
                       dp.unit_column().empty() ? "" : ", identified by ",
                       Printable(dp.unit_column())));
  const auto budget = [](double epsilon, double delta) {
    return absl::StrFormat("epsilon %.4g, delta %.4g", epsilon, delta);
  };
  AddFact(text, "budget of the whole run", budget(dp.epsilon(), dp.delta()));
  if (plan.survey.epsilon > 0) {
    AddFact(text, "  for the survey",
            budget(plan.survey.epsilon, plan.survey.delta));
    AddFact(text, "  for the rounds",
            plan.composed ? "the rest, composed with the survey"
                          : budget(dp.epsilon() - plan.survey.epsilon,
                                   dp.delta() - plan.survey.delta));
  }
  if (plan.start_epsilon > 0) {
    AddFact(text, "with the initial model",
            budget(plan.start_epsilon + dp.epsilon(), ModelDelta(dp)));
  }
  AddFact(text, "each client sends at most",
          absl::StrCat(Counted(plan.updates, "update"), " and ",
                       Counted(plan.evaluations, "evaluation")));
}

void ExplainNoise(const v1::Dp& dp, const DpPlan& plan, std::string& text) {
  if (dp.has_rows()) {
    AddFact(
        text, "sampling rate",
        absl::StrFormat("%.4g, or %g of %d %ss per client", plan.sampling_rate,
                        plan.batch_size, dp.rows(), ProtectedUnit(dp)));
    AddFact(text, "steps per round", absl::StrCat(plan.steps));
  }
  AddFact(text, "noise multiplier",
          absl::StrCat(plan.noise_multiplier, ", times the clipping norm ",
                       plan.clip_norm));
  if (plan.evaluations > 0) {
    AddFact(text, "  for evaluations",
            absl::StrCat(plan.evaluation_noise_multiplier));
  }
}

// For a run whose survey counts the rows.
absl::StatusOr<Json> ExplainExamples(v1::RunConfig config, std::string& text) {
  AddFact(text, "noise multiplier",
          "depends on the survey's noisy row count (privacy.dp.rows)");
  Json examples = Json::Array();
  for (const int64_t rows : {100, 1'000, 10'000}) {
    config.mutable_privacy()->mutable_dp()->set_rows(rows);
    PARLEY_ASSIGN_OR_RETURN(const DpPlan plan, PlanDp(config));
    AddFact(
        text,
        absl::StrCat("  ", Counted(rows, ProtectedUnit(config.privacy().dp())),
                     " per client"),
        absl::StrFormat("%g, at sampling rate %.4g and %s per round",
                        plan.noise_multiplier, plan.sampling_rate,
                        Counted(plan.steps, "step")));
    examples.Add(PlanToJson(config, plan));
  }
  return Json::Object().Set("examples", std::move(examples));
}

absl::StatusOr<Json> ExplainDp(v1::RunConfig config, std::string& text) {
  v1::Dp& dp = *config.mutable_privacy()->mutable_dp();
  if (NeedsSurvey(config) && !dp.has_compose_survey()) {
    dp.set_compose_survey(true);
  }
  const bool counts_rows = LacksDpRows(config);
  v1::RunConfig sized = config;  // The budget's split is the same for any size.
  if (counts_rows) sized.mutable_privacy()->mutable_dp()->set_rows(100);
  PARLEY_ASSIGN_OR_RETURN(const DpPlan plan, PlanDp(sized));
  text += "\n# Differential privacy:\n";
  ExplainBudget(dp, plan, text);
  if (const std::string left_out = NotCovered(config); !left_out.empty()) {
    AddFact(text, "not covered", Printable(left_out));
  }
  Json json;
  if (counts_rows) {
    PARLEY_ASSIGN_OR_RETURN(json, ExplainExamples(config, text));
  } else {
    ExplainNoise(dp, plan, text);
    json = PlanToJson(config, plan);
  }
  const bool shared = SharesNoise(config);
  AddFact(text, "each client adds",
          shared ? "a share of the noise, which the secure sum completes"
                 : "all of the noise");
  if (!shared) AddFact(text, "  to share it instead", WayToShareNoise(config));
  AddFact(text, "withheld",
          "row counts, training losses, custom metrics and times");
  json.Set("unit", ProtectedUnit(dp))
      .Set("epsilon", dp.epsilon())
      .Set("delta", dp.delta())
      .Set("survey_epsilon", plan.survey.epsilon)
      .Set("survey_delta", plan.survey.delta)
      .Set("clip_norm", plan.clip_norm)
      .Set("updates", plan.updates)
      .Set("evaluations", plan.evaluations)
      .Set("shares_noise", shared);
  return json;
}

}  // namespace

absl::StatusOr<PrivacyExplanation> ExplainPrivacy(const v1::RunConfig& config) {
  PrivacyExplanation explanation;
  if (config.privacy().has_secure_sum()) {
    explanation.json.Set("secure_sum",
                         ExplainSecureSum(config, explanation.text));
  }
  if (config.privacy().has_dp()) {
    PARLEY_ASSIGN_OR_RETURN(Json dp, ExplainDp(config, explanation.text));
    explanation.json.Set("dp", std::move(dp));
  }
  return explanation;
}

}  // namespace parley
