#include "modules/governance/client/gate/gate.h"

#include <algorithm>
#include <bit>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "client/sdk/sum_trainer.h"
#include "client/session/site.h"
#include "client/tasks/failure_marks.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/weights_column.h"
#include "common/config/workload.h"
#include "common/features/rules/validate.h"
#include "common/measures/model_measures.h"
#include "common/setup/own_data_form.h"
#include "common/wire/failure.h"
#include "modules/governance/client/gate/gated_trainer.h"
#include "modules/governance/client/gate/person_column.h"
#include "modules/governance/client/gate/plan_differences.h"
#include "modules/governance/client/gate/rare_persons.h"
#include "modules/governance/client/gate/site_gap.h"
#include "modules/governance/client/gate/withheld_features.h"
#include "modules/tables/csv/csv_columns.h"

namespace parley {
namespace {

absl::Status RefusedRows(absl::string_view why) {
  return Marked(absl::FailedPreconditionError(why), kOverLimitMark);
}

// The coordinator then ends a run that needs this site, instead of waiting.
absl::Status ForLackOfRows(absl::Status refusal) {
  return refusal.ok() ? refusal
                      : WithCause(std::move(refusal), v1::Cause::NO_ROWS);
}

absl::Status RefusedForRareValues(absl::string_view why,
                                  absl::string_view rule) {
  return ForLackOfRows(RefusedBySite(why, rule));
}

bool ChoosesRowsOrColumns(const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  return HasQuestion(data) || !data.dataset().empty() ||
         !data.formula().empty() || !config.describe().weights().empty() ||
         !WeightsColumnOf(config).empty() ||
         WorkloadOf(config).selects_columns || !config.describe().by().empty();
}

// Adds advice to an error that local.newton.lacking would prevent.
absl::Status SuggestLacking(const absl::Status& error, const std::string& spec,
                            v1::RunConfig config) {
  if (WorkloadOf(config).analysis != v1::StudyPlan::FIT ||
      config.has_privacy() || config.data().formula().empty())
    return error;
  config.mutable_local()->mutable_newton()->set_lacking(v1::Newton::OMIT_TERM);
  if (!FindCsvLayout(ReaderOptions(spec, config, RowReader::kSurvey)).ok())
    return error;
  return WithText(
      error, absl::StrCat(
                 error.message(),
                 "; if a variable is missing at only some sites, add --by-site "
                 "and --lacking omit-term or omit-site"));
}

absl::Status AllowsWeightedCurves(const v1::RunConfig& config,
                                  const SiteThreshold& threshold) {
  const v1::Describe& describe = config.describe();
  if (!ClientsDescribe(config) || describe.weights().empty() ||
      !describe.has_survival() || threshold.min_rows <= 1 ||
      (threshold.pools && config.privacy().has_secure_sum()))
    return absl::OkStatus();
  return RefusedBySite(
      "weighted curves would send the weights of single persons, which this "
      "site puts only into a secure sum that it pools with pinned sites; leave "
      "out --time, and compare survival with parley fit --weights --robust",
      "min_rows");
}

}  // namespace

bool ChecksRows(const RunData& data, const v1::RunConfig& config) {
  const DisclosureRules rules = RulesFor(data.site, config);
  const auto form = ReadOwnDataForm(data.spec);
  // Even a site without rules hides columns, and reports what it lacks.
  const v1::Newton& newton = config.local().newton();
  return form.ok() && std::holds_alternative<CsvOptions>(*form) &&
         !config.model().has_custom() &&
         (rules.apply || !newton.cluster().empty() || newton.by_site() ||
          newton.lacking() != 0);
}

Gate::Gate(std::shared_ptr<RowHistory> history)
    : history_(history ? std::move(history) : std::make_shared<RowHistory>()) {}

// The sums tell how the clusters' residuals differ, and two runs with nearly
// the same clusters would reveal the rows that have moved.
absl::Status Gate::CheckCluster() const {
  const std::string& name = config_.local().newton().cluster();
  if (name.empty()) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(
      const CsvLayout layout,
      FindCsvLayout(ReaderOptions(data_.spec, config_, RowReader::kSurvey)));
  const Expression& id = layout.derived.back().expression.args[0];
  if (id.op == Expression::Op::kDerived) {
    if (!rules_.apply) return absl::OkStatus();
    return RefusedBySite(
        "at this site, local.newton.cluster must not be a derived column",
        "disclosure");
  }
  if (!layout.hidden[id.index] || name == rules_.unit_column)
    return absl::OkStatus();
  return RefusedBySite(
      "local.newton.cluster may name a hidden column only if this site "
      "identifies persons by it",
      "unit_column");
}

// Otherwise one person's rows would be a group that is large enough.
absl::Status Gate::CheckUnit() {
  if (!rules_.unit_column.empty() || rules_.min_persons <= 1)
    return absl::OkStatus();
  if (!person_column_) person_column_ = FindRecurringPersons(data_.spec);
  if (person_column_->empty()) return absl::OkStatus();
  // The analyst must not learn the name of a hidden column.
  LogWarning("the values of column ", Printable(*person_column_),
             " recur, and seem to identify persons");
  return RefusedBySite(
      "this site's table seems to have several rows for each person; its "
      "administrator must name the column that identifies them, or add "
      "confirm=COLUMN to its data if that column is no person's",
      "unit_column");
}

absl::Status Gate::CheckSize() const {
  DisclosureRules raised = rules_;
  if (ChoosesRowsOrColumns(config_)) {
    raised.min_persons =
        std::max({rules_.min_persons, config_.data().prepare().min_rows(),
                  config_.describe().min_rows()});
  }
  const int64_t persons = census_.PersonsIn(census_.used);
  if (persons < raised.min_persons) {
    return RefusedRows(absl::StrCat(
        "the run selects ", raised.TooFew(), " at this site (",
        raised.min_persons == rules_.min_persons ? "the site's" : "the run's",
        " min_rows), not counting rows with missing values or weight 0; widen "
        "the "
        "filter, or leave the site out"));
  }
  return absl::OkStatus();
}

absl::Status Gate::CheckGroups() const {
  const int64_t persons = census_.PersonsIn(census_.used);
  if (const double share = config_.data().held_out();
      share > 0 && HasModel(config_) && ProtectsRows(config_)) {
    const int64_t fewest =
        std::llround(std::min(share, 1 - share) * static_cast<double>(persons));
    if (fewest < rules_.min_persons) return RefusedSplit(rules_);
  }
  if (!census_.rare_column.empty()) {
    return RefusedRows(
        absl::StrCat("the derived column ", Printable(census_.rare_column),
                     " sets ", rules_.TooFew(),
                     " at this site apart from all others (the site's "
                     "min_rows); choose larger groups, or leave the site out"));
  }
  if (!census_.has_rare_label || rules_.pools_model) return absl::OkStatus();
  const std::string& outcome = config_.data().outcome();
  return RefusedRows(absl::StrCat(
      "the model treats each value of the outcome", outcome.empty() ? "" : " ",
      Printable(outcome), " as a class, but some values occur in ",
      rules_.TooFew(),
      " at this site (the site's min_rows); derive an outcome with larger "
      "classes, or use a model for a numeric outcome"));
}

// `rows` is 0 if the gate does not read them.
absl::Status Gate::CheckBatches(int64_t rows) const {
  if (!config_.local().has_sgd() || config_.evaluation().only())
    return absl::OkStatus();
  auto batch = static_cast<double>(config_.local().sgd().batch_size());
  // DP-SGD samples at a rate that follows from the rows that the run claims.
  if (const int64_t claimed = config_.privacy().dp().rows();
      rows > 0 && claimed > 0) {
    batch *= static_cast<double>(rows) / static_cast<double>(claimed);
  }
  if (!rules_.apply || batch >= static_cast<double>(threshold_.min_rows))
    return absl::OkStatus();
  return RefusedBySite(
      absl::StrCat(
          "a batch could have ", rules_.TooFew(),
          " at this site; raise local.sgd.batch_size, for example to ",
          std::bit_ceil(static_cast<uint64_t>(
              config_.privacy().has_dp()
                  ? std::max<int64_t>(threshold_.min_rows,
                                      2 * config_.local().sgd().batch_size())
                  : threshold_.min_rows))),
      "min_rows");
}

void Gate::SetDecisions(SiteDecisions decisions) {
  if (decisions.plan != decisions_.plan ||
      decisions.choice != decisions_.choice)
    key_ = census_.key = "";
  decisions_ = std::move(decisions);
}

absl::Status Gate::ApplyChoice(RowReader reader) {
  accepted_.clear();
  snapshot_.LeaveOut(nullptr);
  snapshot_.Edit(nullptr);
  snapshot_.SetUnitColumn(rules_.unit_column);
  SmallDifferences found = decisions_.differences;
  std::erase_if(found, [this](const v1::SmallDifference& one) {
    return one.dataset() != config_.data().dataset();
  });
  if (!checks_rows_ || decisions_.choice == v1::SmallDifference::ASK)
    return LeaveOut({}, reader);
  // A new export may have changed the hashes of those who are left out.
  const bool accepts = decisions_.choice == v1::SmallDifference::ACCEPT;
  if (!accepts || decisions_.unread || std::ranges::any_of(found, IsUnread)) {
    std::ranges::move(
        FindSmallDifferences(data_, decisions_.study, config_.data().dataset()),
        std::back_inserter(found));
  }
  if (accepts) {
    accepted_ = std::move(found);
    return LeaveOut({}, reader);
  }
  std::set<uint64_t> persons;
  for (const v1::SmallDifference& one : found) {
    if (one.kind() != v1::SmallDifference::PARTS)
      persons.insert(one.persons().begin(), one.persons().end());
  }
  return LeaveOut(std::move(persons), reader);
}

void Gate::MakeTable() {
  Declarations::Options options = {
      .threshold = threshold_,
      .rule = {threshold_.min_rows > 0 && checks_rows_ ? rules_.min_persons
                                                       : threshold_.min_rows},
      .max_leverage = rules_.max_leverage,
      .complete = rules_.apply,
      .pools = rules_.pools,
      .pools_terms = rules_.pools_terms,
      .pools_model = rules_.pools_model,
      .refuse = RefusedBySite};
  if (LeavesOutRarePersons(rules_, config_))
    options.refuse = RefusedForRareValues;
  if (checks_rows_) {
    if (!rules_.unit_column.empty()) options.persons = census_.persons;
    options.training = RowCensus::ListOf(census_.trains);
  }
  if (checks_rows_ && rules_.apply) {
    options.hashes = census_.hashes;
    options.origins = census_.origins;
    // Commit reports a history that cannot be read.
    v1::RowHistory history = history_->Read().value_or(v1::RowHistory());
    RunComparison(rules_, accepted_, history).Prepare(census_.sets[0], options);
  }
  table_ = std::make_unique<DeclaredTable>(std::move(options));
  // A formula's rows have all its columns, so a hold need not wait for the
  // sums.
  if (config_.data().formula().empty() || !table_->compares() ||
      gap_.left_out())
    return;
  std::vector<std::string> columns;
  for (const auto& [name, origin] : census_.origins) columns.push_back(name);
  GroupSums(*table_, columns, {}).Require(table_->options().training);
}

absl::Status Gate::Check(const RunData& data, const v1::RunConfig& config,
                         RowReader reader) {
  has_trainer_ = false;
  checks_rows_ = ChecksRows(data, config);
  const auto form = ReadOwnDataForm(data.spec);
  const auto* const csv = form.ok() ? std::get_if<CsvOptions>(&*form) : nullptr;
  std::string key;
  if (csv != nullptr && (checks_rows_ || reader == RowReader::kSurvey)) {
    const std::string version = snapshot_.Follow(csv->path, csv->location());
    if (std::exchange(version_, version) != version) {
      census_.key.clear();
      person_column_.reset();
    }
    key =
        absl::StrCat(version, reader == RowReader::kSurvey, data.spec, ";",
                     data.site.SerializeAsString(), config.SerializeAsString());
    if (key == key_) return absl::OkStatus();
  } else {
    snapshot_.FreeMemory();
  }
  key_.clear();
  if (data.spec != data_.spec) person_column_.reset();
  data_ = data;
  config_ = config;
  rules_ = RulesFor(data.site, config);
  other_folds_.Clear();
  committed_.reset();
  is_held_ = false;
  const TableSnapshot::Scope scope(snapshot_);
  PARLEY_RETURN_IF_ERROR(ApplyChoice(reader));
  PARLEY_RETURN_IF_ERROR(CheckRows(reader));
  PARLEY_RETURN_IF_ERROR(CheckOtherFolds(reader));
  MakeTable();
  key_ = std::move(key);
  return absl::OkStatus();
}

absl::Status Gate::CheckRows(RowReader reader) {
  gap_.Clear();
  threshold_ = {.min_rows = data_.site.min_rows(), .bin_means = !rules_.apply};
  if (!checks_rows_) {
    if (!rules_.unit_column.empty()) {
      PARLEY_RETURN_IF_ERROR(AllowsSettings(data_.site, config_));
      return RefusedBySite(
          "this site counts persons, which it can do only in a CSV file that "
          "its client reads",
          "unit_column");
    }
    return CheckBatches(0);
  }
  // A run that the site refuses anyway must learn nothing about its rows.
  PARLEY_RETURN_IF_ERROR(AllowsSettings(data_.site, config_));
  const absl::Status read = TakeCensus(reader);
  if (IsNoSuchColumn(read)) return SuggestLacking(read, data_.spec, config_);
  PARLEY_RETURN_IF_ERROR(read);
  PARLEY_RETURN_IF_ERROR(CheckUnit());
  PARLEY_RETURN_IF_ERROR(CheckCluster());
  const bool may_lack =
      config_.local().newton().lacking() != 0 && !config_.evaluation().only();
  if (const absl::Status size = CheckSize(); !size.ok()) {
    if (!may_lack) return SuggestLacking(size, data_.spec, config_);
    gap_.set_rows(true);
    gap_.set_left_out(true);
  } else if (may_lack) {
    FindLackingVariables(data_.spec, config_, gap_);
  }
  if (gap_.left_out()) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(LeavesOutRarePersons(rules_, config_)
                             ? ForLackOfRows(CheckGroups())
                             : CheckGroups());
  // A total over several sites may consist of each one's largest persons.
  const int64_t pooled_rows =
      (rules_.min_persons - 1) * census_.most_rows_of_person + 1;
  threshold_.pools =
      rules_.pools && config_.describe().min_rows() >= pooled_rows;
  threshold_.pools_categories =
      rules_.pools && config_.data().prepare().min_rows() >= pooled_rows;
  if (!rules_.unit_column.empty()) {
    threshold_.min_rows = census_.min_rows;
    v1::Site in_rows = data_.site;
    in_rows.set_min_rows(pooled_rows);
    // That refusal would reveal the rows of one person.
    if (!AllowsSettings(in_rows, config_).ok()) {
      return RefusedBySite(
          absl::StrCat("the model's bins or leaves could have ",
                       rules_.TooFew(),
                       ", since a person has several rows; raise its min_rows "
                       "and min_child_weight"),
          "unit_column");
    }
  }
  PARLEY_RETURN_IF_ERROR(CheckBatches(std::ssize(census_.persons)));
  PARLEY_RETURN_IF_ERROR(AllowsWeightedCurves(config_, threshold_));
  // This comes last, because it also reveals which levels the site has.
  return may_lack && reader == RowReader::kTrainer
             ? FindLackingLevels(data_.spec, config_, gap_)
             : absl::OkStatus();
}

absl::StatusOr<Holds> Gate::Admit(const RunData& data,
                                  const v1::RunConfig& config, RowReader reader,
                                  const std::string& submitted_by) {
  submitter_ = submitted_by;
  PARLEY_RETURN_IF_ERROR(Check(data, config, reader));
  return Commit();
}

absl::StatusOr<std::unique_ptr<Trainer>> Gate::Guard(
    absl::StatusOr<std::unique_ptr<Trainer>> trainer, bool evaluates_only) {
  edits_ = {};
  if (checks_rows_ && census_.trains_on_all && !evaluates_only &&
      !config_.evaluation().only())
    return RefusedSplit(rules_);
  return GuardEdited(std::move(trainer), evaluates_only);
}

absl::StatusOr<std::unique_ptr<Trainer>> Gate::MakeGuarded(
    absl::FunctionRef<absl::StatusOr<std::unique_ptr<Trainer>>(const RowEdits&)>
        make) {
  const TableSnapshot::Scope scope(snapshot_);
  edits_ = {.trains_on_all = checks_rows_ && census_.trains_on_all};
  auto trainer = GuardEdited(make(edits_), /*evaluates_only=*/false);
  if (!IsOverLimit(trainer.status()) || !checks_rows_ ||
      !LeavesOutRarePersons(rules_, config_) || !OnlyPredicts(config_))
    return trainer;
  PARLEY_ASSIGN_OR_RETURN(
      edits_.constants,
      FindWithheldFeatures(data_.spec, config_, table_->options()));
  if (edits_.constants.empty()) return trainer;
  return GuardEdited(make(edits_), /*evaluates_only=*/false);
}

absl::StatusOr<std::unique_ptr<Trainer>> Gate::GuardEdited(
    absl::StatusOr<std::unique_ptr<Trainer>> trainer, bool evaluates_only) {
  if (gap_.left_out() || !trainer.ok())
    return WithGap(gap_, std::move(trainer));
  const TableSnapshot::Scope scope(snapshot_);
  const bool trains = !evaluates_only && !config_.evaluation().only();
  const bool checks = checks_rows_ && rules_.max_leverage < 1;
  SumTrainer* const sums = (*trainer)->AsSums();
  // A design includes the outcome of the training rows.
  const bool has_design =
      trains && (sums == nullptr || WorkloadOf(config_).is_exact_analysis);
  if (checks && TargetKindOf(config_.model()) == TargetKind::kReal &&
      !rules_.pools_model && (!has_design || config_.data().held_out() > 0)) {
    PARLEY_RETURN_IF_ERROR(
        DeclareEvaluation(data_.spec, config_, census_, *table_));
  }
  if (trains && sums != nullptr) {
    PARLEY_RETURN_IF_ERROR(sums->Declare(*table_));
  } else if (trains && checks) {
    PARLEY_RETURN_IF_ERROR(
        DeclareGradients(data_.spec, config_, *table_, edits_));
  }
  // These are over all training rows, or all held-out rows.
  for (const char* entry : {"loss", "accuracy", kMeasuresBlob})
    table_->Totals().Covers(entry);
  has_trainer_ = true;
  return WithGap(gap_, WithGate(*std::move(trainer), rules_,
                                threshold_.min_rows, table_->TakeCoverage()));
}

}  // namespace parley
