#include "modules/governance/client/plan_text.h"

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/log.h"
#include "common/config/run_queries.h"
#include "common/config/text_format.h"
#include "modules/governance/rules/study_plan.h"
#include "modules/statistics/rules/workloads.h"

namespace parley {
namespace {

constexpr char kUnlistedWeights[] =
    "not listed, so any covariate may weight a model, and any described column "
    "a Table 1. Survival curves are unweighted.";

struct AnalysisText {
  const char* words;
  const char* run = nullptr;  // Null if it is an option of another analysis.
};

AnalysisText TextOfAnalysis(int analysis) {
  switch (analysis) {
    case v1::StudyPlan::DESCRIPTION:
      return {"Table 1", "describe {}"};
    case v1::StudyPlan::SURVIVAL_CURVES:
      return {"survival curves"};
    case v1::StudyPlan::FIT:
      return {"regressions",
              "name: 'Each fit' model { cox {} } data { prepare {} held_out: "
              "0.2 } local { newton { robust: true term_tests: true "
              "hazards_test: LOG } }"};
    case v1::StudyPlan::FIT_BY_SITE:
      return {"regressions of single sites"};
    case v1::StudyPlan::TREES:
      return {"boosted trees",
              "name: 'Each tree' model { trees {} } data { prepare {} "
              "held_out: 0.2 }"};
    case v1::StudyPlan::TRAINING:
      return {"gradient training",
              "name: 'Training' model { mlp {} } data { prepare {} held_out: "
              "0.2 }"};
    case v1::StudyPlan::EVALUATION:
      return {"evaluation of the analysts' own models",
              "model { mlp {} } evaluation { only: true }"};
    default:
      return {"an unknown kind"};
  }
}

template <typename List, typename Print = std::identity>
std::vector<std::string> ItemsOf(const List& list, Print print = {}) {
  std::vector<std::string> items;
  items.reserve(list.size());
  for (const auto& item : list) items.emplace_back(print(item));
  return items;
}

}  // namespace

std::vector<PlanTerm> TermsOfPlan(const v1::StudyPlan& plan) {
  const auto definition = [](const v1::DerivedColumn& x) {
    return absl::StrCat(x.name(), " = ", x.expression());
  };
  return {{"Purpose", {plan.purpose()}},
          {"Analysts", ItemsOf(plan.analysts(),
                               [](const std::string& name) {
                                 return name.empty()
                                            ? "anybody without a certificate"
                                            : name;
                               })},
          {"Sites", ItemsOf(plan.sites())},
          {"Last day", {plan.end_date()}},
          {"Analyses", ItemsOf(plan.analyses(),
                               [](int x) { return TextOfAnalysis(x).words; })},
          {"Secure sum",
           {plan.secure_sum() ? "in every run"
                              : "optional, unless this site requires it"}},
          {"Data sets", DatasetsOf(plan)},
          {"SQL", ItemsOf(plan.query(),
                          [](const v1::PlannedQuery& query) {
                            return absl::StrCat(
                                query.name(),
                                query.duckdb().empty() ? ":\n" : " (DuckDB):\n",
                                SqlOf(query).text, "\n");
                          })},
          {"Population",
           {plan.population().empty() ? "all rows" : plan.population()}},
          {"Subgroups", ItemsOf(plan.filter(), definition)},
          {"Outcomes", ItemsOf(plan.outcomes())},
          {"Times", ItemsOf(plan.times())},
          {"Covariates", ItemsOf(plan.covariates())},
          {"Weights", plan.weights().empty()
                          ? std::vector<std::string>{kUnlistedWeights}
                          : ItemsOf(plan.weights())},
          {"Filter only", ItemsOf(plan.filter_only())},
          {"Derived", ItemsOf(plan.derive(), definition)},
          {"Declared", ItemsOf(plan.prepare(), OneLineText)}};
}

std::vector<std::string> ChangesOfPlan(const v1::StudyPlan& before,
                                       const v1::StudyPlan& after) {
  std::vector<std::string> changes;
  const auto note = [&changes](const char* verb, PlanTerm term,
                               const PlanTerm& other) {
    std::erase_if(term.items, [&](const std::string& item) {
      return absl::c_linear_search(other.items, item);
    });
    if (term.items.empty()) return;
    changes.push_back(
        absl::StrCat(term.label, verb, absl::StrJoin(term.items, "; ")));
  };
  const std::vector<PlanTerm> then = TermsOfPlan(before),
                              now = TermsOfPlan(after);
  for (size_t i = 0; i < now.size(); ++i) {
    note(", removed: ", then[i], now[i]);
    note(", added: ", now[i], then[i]);
  }
  return changes;
}

std::vector<v1::RunConfig> ExampleRunsOf(const v1::StudyPlan& plan) {
  const std::set<int> analyses(plan.analyses().begin(), plan.analyses().end());
  std::vector<v1::RunConfig> runs;
  for (const int analysis : analyses) {
    const char* const text = TextOfAnalysis(analysis).run;
    if (text == nullptr) continue;
    v1::RunConfig& run = runs.emplace_back();
    PARLEY_CHECK(google::protobuf::TextFormat::ParseFromString(text, &run));
    run.mutable_study();
    if (plan.secure_sum()) run.mutable_privacy()->mutable_secure_sum();
    if (analysis == v1::StudyPlan::DESCRIPTION &&
        analyses.contains(v1::StudyPlan::SURVIVAL_CURVES))
      run.mutable_describe()->mutable_survival();
    if (analysis == v1::StudyPlan::DESCRIPTION && !plan.weights().empty())
      run.mutable_describe()->set_weights(plan.weights(0));
    if (analysis == v1::StudyPlan::FIT &&
        analyses.contains(v1::StudyPlan::FIT_BY_SITE))
      run.mutable_local()->mutable_newton()->set_by_site(true);
    if (analysis != v1::StudyPlan::EVALUATION) continue;
    runs.push_back(EvaluationOfPredictions(run));
  }
  return runs;
}

}  // namespace parley
