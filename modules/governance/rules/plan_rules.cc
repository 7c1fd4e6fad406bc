#include "modules/governance/rules/plan_rules.h"

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "common/base/printable.h"
#include "common/config/hooks.h"
#include "common/data/spelling.h"
#include "common/features/descriptors/tables.h"
#include "common/features/rules/offered_datasets.h"
#include "common/features/rules/rules.h"
#include "common/features/rules/wanted_clients.h"
#include "modules/governance/rules/run_needs.h"
#include "modules/governance/rules/study_plan.h"
#include "modules/tables/expressions/expression.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

constexpr size_t kMaxPurposeBytes = 2000;
constexpr size_t kMaxPlanBytes = 100'000;

void CheckPurpose(const std::string& path, const std::string& text,
                  Complaints& complaints) {
  if (text.size() <= kMaxPurposeBytes) return;
  complaints.Value(path,
                   absl::StrCat("has ", text.size(), " bytes: the limit is ",
                                kMaxPurposeBytes));
}

class PlanRules {
 public:
  PlanRules(const v1::StudyPlan& plan, const std::string& prefix,
            Complaints& complaints)
      : plan_(plan), prefix_(prefix), complaints_(complaints) {}

  void CheckTerms() {
    Require(IsRunName(plan_.name()), "name", plan_.name(),
            "must be 1 to 64 characters from A-Z a-z 0-9 . _ - and not start "
            "with a dot");
    complaints_.NotEmpty(
        prefix_ + "purpose",
        std::string(absl::StripAsciiWhitespace(plan_.purpose())));
    CheckPurpose(prefix_ + "purpose", plan_.purpose(), complaints_);
    Require(EndOfStudy(plan_) != absl::InfinitePast(), "end_date",
            plan_.end_date(), "must be a date such as \"2030-12-31\"");
    for (const auto& [field, size] :
         {std::pair("analysts", plan_.analysts_size()),
          std::pair("sites", plan_.sites_size()),
          std::pair("analyses", plan_.analyses_size())}) {
      if (size == 0) complaints_.Missing(prefix_ + field, "list at least one");
    }
    for (int i = 0; i < plan_.analysts_size(); ++i) {
      const std::string& name = plan_.analysts(i);
      Require(name.find_first_of("*?") == name.npos,
              absl::StrCat("analysts[", i, "]"), name,
              "must be a name, not a pattern");
    }
    std::set<std::string> sites;
    for (int i = 0; i < plan_.sites_size(); ++i) {
      const std::string& name = plan_.sites(i);
      Require(IsClientName(name) && sites.insert(name).second,
              absl::StrCat("sites[", i, "]"), name,
              "must be a site's name, and be listed once");
    }
    for (int i = 0; i < plan_.datasets_size(); ++i) {
      CheckDatasetName(absl::StrCat(prefix_, "datasets[", i, "]"),
                       plan_.datasets(i), complaints_);
    }
    std::set<std::string> queries;
    for (int i = 0; i < plan_.query_size(); ++i) {
      const std::string path = absl::StrCat("query[", i, "].");
      const std::string& name = plan_.query(i).name();
      CheckDatasetName(prefix_ + path + "name", name, complaints_);
      Require(queries.insert(name).second, path + "name", name,
              "must differ from the names of the other queries");
      const SqlSource sql = SqlOf(plan_.query(i));
      complaints_.NotEmpty(prefix_ + path + "duckdb", sql.text);
      if (sql.duckdb && !plan_.query(i).sql().empty())
        complaints_.Conflict(prefix_ + path + "sql",
                             "cannot be set beside duckdb");
    }
  }

  void CheckDefinitions() {
    for (int i = 0; i < plan_.derive_size(); ++i) {
      const std::string path = absl::StrCat("derive[", i, "].");
      const std::string& name = plan_.derive(i).name();
      Expression value = Checked(path + "expression",
                                 plan_.derive(i).expression(), CheckExpression);
      // A name must mean the same in every run, whichever columns it derives.
      Require(!name.empty() && taken_.insert(NameKey(name)).second,
              path + "name", name,
              "must be a new name, which no expression up to here has read or "
              "defined");
      Require(plan_.derive(i).model().empty(), path + "name", name,
              "must have no model, which each run supplies");
      derived_.push_back({name, std::move(value)});
    }
    for (const v1::DerivedColumn& filter : plan_.filter())
      Require(filter.model().empty(), "filter", filter.name(),
              "must have no model");
    if (!plan_.population().empty())
      Checked("population", plan_.population(), CheckCondition);
    std::set<std::string> filters;
    for (int i = 0; i < plan_.filter_size(); ++i) {
      const std::string path = absl::StrCat("filter[", i, "].");
      const std::string& name = plan_.filter(i).name();
      Checked(path + "expression", plan_.filter(i).expression(),
              CheckCondition);
      Require(!name.empty() && filters.insert(name).second &&
                  !HasRole(plan_, name, ColumnUse::kIdentifier),
              path + "name", name,
              "must differ from the names of all columns and other filters");
    }
    for (int i = 0; i < plan_.filter_only_size(); ++i) {
      const std::string& name = plan_.filter_only(i);
      Require(!HasRole(plan_, name, ColumnUse::kDescribed),
              absl::StrCat("filter_only[", i, "]"), name,
              "must not have another role");
    }
    for (const std::string& name : ColumnsInDefinitions(plan_)) {
      if (HasRole(plan_, name, ColumnUse::kIdentifier)) continue;
      complaints_.Conflict(
          prefix_ + "filter_only",
          absl::StrCat("lacks ", Printable(name),
                       ", which the plan reads or derives; list it there, or "
                       "in outcomes, times, covariates or weights"));
    }
  }

 private:
  void Require(bool holds, const std::string& path, const std::string& value,
               absl::string_view rule) {
    if (holds) return;
    complaints_.Value(
        prefix_ + path,
        absl::StrCat("is \"", Printable(value, 100), "\": ", rule));
  }

  Expression Checked(const std::string& path, const std::string& text,
                     decltype(&CheckExpression) check) {
    const absl::StatusOr<Syntax> syntax = ParseSyntax(text);
    const auto value = syntax.ok() ? check(*syntax, derived_) : syntax.status();
    Require(value.ok(), path, text, value.status().message());
    for (const std::string& name : ColumnsOf(syntax.value_or(Syntax())))
      taken_.insert(NameKey(name));
    return value.value_or(Expression{.type = Expression::Type::kField});
  }

  const v1::StudyPlan& plan_;
  const std::string& prefix_;
  Complaints& complaints_;
  std::vector<DerivedColumn> derived_;
  std::set<std::string> taken_;
};

}  // namespace

void CheckPlan(const v1::StudyPlan& plan, const std::string& prefix,
               Complaints& complaints) {
  if (plan.ByteSizeLong() > kMaxPlanBytes ||
      plan.derive_size() > kMaxDerivedColumns) {
    return complaints.Value(
        prefix + "name",
        absl::StrCat("belongs to a plan that is too large: the limits are ",
                     kMaxPlanBytes, " bytes and ", kMaxDerivedColumns,
                     " derived columns"));
  }
  PlanRules rules(plan, prefix, complaints);
  rules.CheckTerms();
  rules.CheckDefinitions();
}

void CheckPlanRules(const v1::RunConfig& config, Complaints& complaints) {
  CheckPurpose("purpose", config.purpose(), complaints);
  if (!config.has_study()) return;
  CheckPlan(config.study(), "study.", complaints);
  if (config.privacy().has_dp() && !PlannedSql(config).empty()) {
    complaints.Incompatible("privacy.dp", "a data set from study.query",
                            "SQL can spread one person over any number of "
                            "rows, so the guarantee would not hold; ask the "
                            "sites to define the data set in their own files");
  }
  for (int i = 0; i < config.cohort().clients_size(); ++i) {
    const std::string& name = config.cohort().clients(i);
    if (absl::c_linear_search(config.study().sites(), name)) continue;
    complaints.Conflict(absl::StrCat("cohort.clients[", i, "]"),
                        absl::StrCat("is \"", Printable(name),
                                     "\": must be one of study.sites"));
  }
}

namespace features {
namespace {

std::string RunsOfChoice(const Request&) {
  return "This request is for all runs with which the analyst chooses a model. "
         "They count the outcome's values, and train a linear model and "
         "boosted "
         "trees, with a fifth of the rows held out and then on all rows. For "
         "trees, the site sends histograms of its columns, if its rules allow "
         "that. It asks again if one of these runs is similar to an earlier "
         "one in another way.";
}

void AddPlanFeatures(std::vector<Feature>& all) {
  Feature choice =
      ClientOption({"choice", [](Run r) { return r.has_choice(); }},
                   {.by = By::kProgram, .advice = kNativeClient});
  choice.sends = Disclosures{{Topic::kAfterFit, RunsOfChoice}};
  all.push_back(std::move(choice));
  InsertBefore(
      "data.prepare.knots",
      {ClientOption({"study", [](Run r) { return r.has_study(); }},
                    {.by = By::kProgram, .advice = kNativeClient}),
       ClientOption(
           {"study.query", [](Run r) { return !r.study().query().empty(); }},
           {.by = By::kProgram, .advice = kNativeClient}),
       ClientOption({"study.query.duckdb",
                     [](Run r) {
                       return std::ranges::any_of(
                           r.study().query(), [](const auto& query) {
                             return !query.duckdb().empty();
                           });
                     }},
                    {.by = By::kProgram, .advice = kNativeClient}),
       ClientOption({"study.weights",
                     [](Run r) { return !r.study().weights().empty(); }},
                    {.by = By::kProgram, .advice = kNativeClient}),
       ClientOption({"purpose", [](Run r) { return !r.purpose().empty(); }},
                    {.by = By::kProgram, .advice = kNativeClient})},
      all);
}

}  // namespace
}  // namespace features

void GovernanceModule::AddTo(RunHooks& hooks) {
  hooks.features.emplace_back(kName, features::AddPlanFeatures);
  hooks.question_rules.push_back(CheckPlanRules);
}

}  // namespace parley
