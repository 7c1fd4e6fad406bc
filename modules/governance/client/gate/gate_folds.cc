// The part of the gate that checks all folds of a cross-validation with the
// first, so that the site refuses or asks once, before any work is done.
#include <algorithm>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "client/session/site.h"
#include "client/tasks/failure_marks.h"
#include "common/base/status_macros.h"
#include "common/config/workload.h"
#include "common/report/html_report.h"
#include "modules/governance/client/gate/gate.h"
#include "modules/governance/client/gate/gated_trainer.h"
#include "modules/governance/rules/run_needs.h"

namespace parley {
namespace {

constexpr double kMaxCheckedFolds = 100;

bool ExcludesFirstFold(const std::string& condition) {
  const Syntax x = ParseOrName(condition);
  return x.IsCall("!=") && x.args.size() == 2 && x.args[0].IsCall("fold") &&
         !x.args[0].args.empty() && x.args[1].number == 1;
}

}  // namespace

absl::Status Gate::CheckAsFold(RowReader reader, bool trains) {
  if (trains) {
    PARLEY_RETURN_IF_ERROR(CheckRows(reader));
  } else {  // A validation sums none of the model's terms.
    threshold_.min_rows = rules_.min_persons;
    PARLEY_RETURN_IF_ERROR(
        UpdateCensus(data_.spec, config_, RowReader::kSurvey, rules_, census_)
            .status());
    PARLEY_RETURN_IF_ERROR(CheckSize());
    std::erase_if(census_.origins, [this](const auto& column) {
      return column.first != NameKey(config_.data().outcome());
    });
  }
  if (gap_.left_out()) return absl::CancelledError();
  MakeTable();
  if (reader == RowReader::kSurvey || rules_.max_leverage == 1)
    return absl::OkStatus();
  if (trains) {
    return WorkloadOf(config_).is_exact_analysis
               ? DeclareGradients(data_.spec, config_, *table_)
               : absl::OkStatus();
  }
  PARLEY_ASSIGN_OR_RETURN(
      const SourceTargets targets,
      LoadCsvTargets(ReaderOptions(data_.spec, config_, reader)));
  PARLEY_RETURN_IF_ERROR(table_->CheckRows(std::ssize(targets.values)));
  const RowList rows = FirstRows(std::ssize(targets.values));
  ProductSums products(*table_, rows, {}, 2);
  products.Add(std::vector<double>(rows.size(), 1));
  if (!products.Add(targets.values))
    return table_->RevealsPerson("the sums of the outcome", "use fewer folds");
  if (!config_.model().has_cox()) products.Finish({config_.data().outcome()});
  return absl::OkStatus();
}

absl::Status Gate::CheckOtherFolds(RowReader reader) {
  std::set<std::string> conditions = ConditionsOf(config_.data().where());
  const auto first = std::ranges::find_if(conditions, ExcludesFirstFold);
  // Without the tag, the run is the analyst's own split.
  if (!ComparesRows() || first == conditions.end() || !HasModel(config_) ||
      std::ranges::count(config_.tags(), kNoReportTag) == 0)
    return absl::OkStatus();
  const Syntax fold = ParseOrName(conditions.extract(first).value()).args[0];
  const auto count =
      static_cast<int>(std::clamp(fold.args[0].number, 0.0, kMaxCheckedFolds));
  // No row is in fold 0, so its training rows are those of the final model.
  for (int i = 0; i <= count; ++i) {
    for (const bool trains : {true, false}) {
      if (i == (trains ? 1 : 0)) continue;
      std::set<std::string> own = conditions;
      if (i > 0)
        own.insert(absl::StrCat(Deparse(fold), trains ? " != " : " == ", i));
      Gate other(nullptr);
      other.data_ = data_;
      other.config_ = config_;
      other.config_.mutable_data()->set_where(JoinConditions(own));
      if (!trains) other.config_.mutable_data()->clear_held_out();
      other.rules_ = rules_;
      other.accepted_ = accepted_;
      other.checks_rows_ = true;

      const absl::Status status = other.CheckAsFold(reader, trains);
      // Other errors may be due to this fold's preparation of the columns.
      if (status.ok()) other_folds_.MergeFrom(other.Entries());
      if (!IsOverLimit(status)) continue;
      return Marked(
          absl::FailedPreconditionError(absl::StrCat(
              i == 0 ? "on all rows"
                     : absl::StrCat(trains ? "without" : "in", " fold ", i),
              ", ", status.message())),
          kOverLimitMark);
    }
  }
  return absl::OkStatus();
}

}  // namespace parley
