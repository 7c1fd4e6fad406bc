// Checks a run against a study's plan.
#include <algorithm>
#include <iterator>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "common/config/stated_defaults.h"
#include "common/config/survey_needs.h"
#include "common/config/text_format.h"
#include "common/config/workload.h"
#include "modules/governance/rules/field_classes.h"
#include "modules/governance/rules/run_needs.h"
#include "modules/governance/rules/study_plan.h"

namespace parley {
namespace {

class PlanCheck {
 public:
  PlanCheck(const v1::StudyPlan& plan, const v1::RunConfig& config,
            const RunAtSite& at)
      : plan_(plan),
        config_(config),
        data_(config.data()),
        at_(at),
        needs_(NeedsOf(config, !plan.weights().empty())) {}

  std::vector<std::string> Run() && {
    CheckMembers();
    CheckAnalyses();
    CheckColumns();
    CheckDerivedColumns();
    CheckFilter();
    return std::move(differences_);
  }

 private:
  template <typename... Parts>
  void Require(bool holds, const Parts&... parts) {
    if (holds) return;
    std::string text = absl::StrCat(parts..., ".");
    if (!absl::c_linear_search(differences_, text))
      differences_.push_back(std::move(text));
  }

  void CheckMembers() {
    Require(at_.now < EndOfStudy(plan_), "The study ended on ",
            plan_.end_date());
    Require(config_.study().purpose() == plan_.purpose(),
            "The run states another purpose for the study");
    // The coordinator shows a run to the members of the plan that it carries.
    std::vector<std::string> analysts = {at_.submitter}, sites = {at_.site};
    absl::c_copy(config_.study().analysts(), std::back_inserter(analysts));
    absl::c_copy(config_.study().sites(), std::back_inserter(sites));
    for (const std::string& name : analysts) {
      Require(absl::c_linear_search(plan_.analysts(), name),
              "The plan's analysts do not include ",
              name.empty() ? "callers without a certificate" : name);
    }
    for (const std::string& name : sites) {
      Require(absl::c_linear_search(plan_.sites(), name),
              "The plan's sites do not include ", name);
    }
  }

  void CheckAnalyses() {
    std::set<v1::StudyPlan::Analysis> analyses = needs_.analyses;
    if (analyses.contains(v1::StudyPlan::FIT) && config_.cohort().min() < 2 &&
        plan_.sites_size() > 1)
      analyses.insert(v1::StudyPlan::FIT_BY_SITE);
    for (const v1::StudyPlan::Analysis analysis : analyses) {
      Require(absl::c_linear_search(plan_.analyses(), analysis),
              "The plan's analyses do not include ",
              v1::StudyPlan::Analysis_Name(analysis));
    }
    for (const std::string& path : FieldsOutsidePlans(config_))
      Require(false, "No plan covers runs with ", path);
    Require(!plan_.secure_sum() || config_.privacy().has_secure_sum(),
            "The plan requires a secure sum");
    const bool pools =
        at_.pools &&
        (Describes(config_) || needs_.analyses.contains(v1::StudyPlan::TREES));
    Require(!pools || config_.cohort().min() >= plan_.sites_size(),
            "The run leaves out some of the plan's sites, whose small counts "
            "would follow by subtraction");
    const std::string& dataset = data_.dataset();
    Require(PlannedSql(plan_, dataset) == PlannedSql(config_),
            "The plan defines ", dataset, " differently");
    const std::vector<std::string> datasets = DatasetsOf(plan_);
    Require(dataset.empty() ? datasets.empty()
                            : absl::c_linear_search(datasets, dataset),
            "The plan's data sets do not include ",
            dataset.empty() ? "the site's unnamed data" : dataset);
  }

  bool Allows(const ColumnUse& use) const {
    if (use.value.kind == Syntax::Kind::kName) {
      // Fits are clustered by this column without being asked to.
      const bool is_person = use.role == ColumnUse::kIdentifier &&
                             use.value.text == at_.unit_column;
      return is_person || HasRole(plan_, use.value.text, use.role);
    }
    return absl::c_any_of(plan_.derive(), [&](const v1::DerivedColumn& column) {
      return HasRole(plan_, column.name(), use.role) &&
             Deparse(ParseOrName(column.expression())) == Deparse(use.value);
    });
  }

  void CheckColumns() {
    static constexpr const char* kLists[] = {"outcomes",
                                             "times",
                                             "covariates",
                                             "weights",
                                             "filter_only columns",
                                             "outcomes, times and covariates"};
    for (const ColumnUse& use : needs_.uses) {
      Require(Allows(use), "The plan's ", kLists[use.role], " do not include ",
              Deparse(use.value));
    }
    Require(!ListedColumns(data_).empty(), "The run reads all columns");
    Require(!data_.outcome().empty() || at_.own_target.empty() ||
                HasRole(plan_, at_.own_target, ColumnUse::kOutcome),
            "The plan's outcomes do not include the site's own target");
    const auto text_of = [](v1::PrepareColumn column) {
      FillStatedDefaults(&column);
      return OneLineText(column);
    };
    for (const v1::PrepareColumn& column : needs_.declarations) {
      Require(std::ranges::count(plan_.prepare(), text_of(column), text_of) > 0,
              "The plan does not declare the run's range, categories or "
              "constant for ",
              column.name());
    }
  }

  // A planned predict(a, b) stands for any model of some of those columns.
  static bool IsAsPlanned(const Syntax& own, const Syntax& planned) {
    if (own.IsCall("predict") && planned.IsCall("predict")) {
      const std::vector<std::string> allowed = ColumnsOf(planned);
      return absl::c_all_of(ColumnsOf(own), [&](const std::string& name) {
        return absl::c_linear_search(allowed, name);
      });
    }
    if (own.kind != Syntax::Kind::kCall)
      return Deparse(own) == Deparse(planned);
    return planned.IsCall(own.text) && own.arg_names == planned.arg_names &&
           std::ranges::equal(own.args, planned.args, IsAsPlanned);
  }

  void CheckDerivedColumns() {
    const std::set<std::string> defined = ColumnsInDefinitions(plan_);
    for (const v1::DerivedColumn& own : data_.derive()) {
      if (IsUnnamedTerm(config_, own) && !defined.contains(own.name()) &&
          !HasRole(plan_, own.name(), ColumnUse::kIdentifier))
        continue;
      const auto defines = [&own](const v1::DerivedColumn& planned) {
        return planned.name() == own.name() &&
               IsAsPlanned(ParseOrName(own.expression()),
                           ParseOrName(planned.expression()));
      };
      Require(absl::c_any_of(plan_.derive(), defines),
              "The plan does not derive ", own.name(), " = ", own.expression());
    }
    // Otherwise the name would mean a column of the file.
    int place = 0;
    for (const v1::DerivedColumn& column : PlannedColumnsRead(plan_, config_)) {
      while (place < data_.derive_size() &&
             data_.derive(place).name() != column.name())
        ++place;
      Require(place < data_.derive_size(), "The run reads ", column.name(),
              " without deriving it in the plan's order");
    }
  }

  // Returns whether the condition selects or excludes a random part of the rows
  // or persons. A fold by any other column would select that column's values.
  bool IsRandomFold(const std::string& condition) const {
    const Syntax x = ParseOrName(condition);
    if (!(x.IsCall("==") || x.IsCall("!=")) || x.args.size() != 2 ||
        !x.args[0].IsCall("fold") || x.args[1].kind != Syntax::Kind::kNumber)
      return false;
    return absl::c_all_of(x.args[0].args, [this](const Syntax& arg) {
      return arg.kind == Syntax::Kind::kNumber ||
             (arg.kind == Syntax::Kind::kName && arg.text == at_.unit_column);
    });
  }

  void CheckFilter() {
    std::set<std::string> rest = needs_.conditions;
    const auto take = [&](const std::string& filter) {
      const std::set<std::string> conditions = ConditionsOf(filter);
      if (!std::ranges::includes(needs_.conditions, conditions)) return false;
      for (const std::string& condition : conditions) rest.erase(condition);
      return true;
    };
    Require(take(plan_.population()),
            "The run is not limited to the plan's population");
    for (const auto& filter : plan_.filter()) take(filter.expression());
    if (const auto fold = std::ranges::find_if(
            rest, [this](const std::string& x) { return IsRandomFold(x); });
        fold != rest.end()) {
      Require(
          absl::c_linear_search(plan_.analyses(), v1::StudyPlan::EVALUATION),
          "The plan's analyses do not include EVALUATION");
      rest.erase(fold);
    }
    Require(rest.empty(), "The plan's filters do not include ",
            JoinConditions(rest));
  }

  const v1::StudyPlan& plan_;
  const v1::RunConfig& config_;
  const v1::Data& data_;
  const RunAtSite& at_;
  const RunNeeds needs_;
  std::vector<std::string> differences_;
};

}  // namespace

absl::Time EndOfStudy(const v1::StudyPlan& plan) {
  absl::CivilDay day;
  if (plan.end_date().size() != 10 ||
      !absl::ParseCivilTime(plan.end_date(), &day))
    return absl::InfinitePast();
  return absl::FromCivil(day + 1, absl::UTCTimeZone());
}

std::vector<std::string> DifferencesFromPlan(const v1::StudyPlan& plan,
                                             const v1::RunConfig& config,
                                             const RunAtSite& at) {
  return PlanCheck(plan, config, at).Run();
}

}  // namespace parley
