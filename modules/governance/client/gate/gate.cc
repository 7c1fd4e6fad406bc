#include "modules/governance/client/gate/gate.h"

#include <algorithm>
#include <bit>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "client/sdk/forwarding_trainer.h"
#include "client/session/site.h"
#include "client/tasks/failure_marks.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/rules/validate.h"
#include "common/setup/own_data_form.h"
#include "modules/governance/client/gate/site_gap.h"
#include "modules/tables/csv/csv_columns.h"

namespace parley {
namespace {

absl::Status RefusedRows(absl::string_view why) {
  return Marked(absl::FailedPreconditionError(why), kOverLimitMark);
}

// Returns whether the client reads the data itself, and can read it twice.
bool IsReadableTwice(const std::string& spec) {
  const auto form = ReadOwnDataForm(spec);
  return form.ok() &&
         std::ranges::none_of(PathsOf(DataSource{.kind = *form}),
                              [](const std::string& path) {
                                std::error_code ignored;
                                return std::filesystem::is_other(path, ignored);
                              });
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
  const absl::Status advised(
      error.code(),
      absl::StrCat(
          error.message(),
          "; if a variable is missing at only some sites, add --by-site "
          "and --lacking omit-term or omit-site"));
  return IsOverLimit(error) ? Marked(advised, kOverLimitMark) : advised;
}

void LogDifferences(const v1::RunConfig& config, const Holds& differences) {
  for (const std::string& difference : differences) {
    LogWarning("run ", Printable(config.name()), " could single people out. ",
               difference);
  }
}

// Relies on the number of rows that each result declares, so it also covers
// data that only the trainer can read.
class GatedTrainer final : public ForwardingTrainer {
 public:
  GatedTrainer(std::unique_ptr<Trainer> trainer, DisclosureRules rules,
               int64_t min_batch_rows)
      : ForwardingTrainer(std::move(trainer)),
        rules_(std::move(rules)),
        min_batch_rows_(min_batch_rows) {}

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    TrainTask limited = task;
    limited.min_batch_rows = min_batch_rows_;
    return Checked(ForwardingTrainer::Train(limited, parameters), "update");
  }
  absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) override {
    return Checked(ForwardingTrainer::Evaluate(task, parameters), "evaluation");
  }

 private:
  absl::StatusOr<TrainResult> Checked(absl::StatusOr<TrainResult> result,
                                      const char* what) const {
    if (!result.ok() || result->examples == 0 ||
        result->examples >= static_cast<double>(rules_.min_persons))
      return result;
    return RefusedBySite(
        absl::StrCat("this site's ", what, " would cover ", rules_.TooFew()),
        "min_rows");
  }

  const DisclosureRules rules_;
  const int64_t min_batch_rows_;
};

}  // namespace

bool ChecksRows(const RunData& data, const v1::RunConfig& config) {
  const DisclosureRules rules = RulesFor(data.site, config);
  const auto form = ReadOwnDataForm(data.spec);
  return form.ok() && std::holds_alternative<CsvOptions>(*form) &&
         !config.model().has_custom() &&
         (rules.has_question || rules.complete ||
          !config.local().newton().cluster().empty() ||
          !rules.unit_column.empty() ||
          (rules.max_leverage < 1 && IsReadableTwice(data.spec)));
}

Gate::Gate(std::shared_ptr<RowHistory> history)
    : history_(history ? std::move(history) : std::make_shared<RowHistory>()) {}

// The sums tell how the clusters' residuals differ, and two runs with nearly
// the same clusters would reveal the rows that have moved.
absl::Status Gate::CheckCluster(const std::string& spec,
                                const v1::RunConfig& config) const {
  const std::string& name = config.local().newton().cluster();
  if (name.empty()) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(
      const CsvLayout layout,
      FindCsvLayout(ReaderOptions(spec, config, RowReader::kSurvey)));
  const Expression& id = layout.derived.back().expression.args[0];
  if (id.op == Expression::Op::kDerived) {
    if (!rules_.complete) return absl::OkStatus();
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

absl::Status Gate::CheckSize(const v1::RunConfig& config) const {
  DisclosureRules raised = rules_;
  if (rules_.has_question) {
    raised.min_persons =
        std::max({rules_.min_persons, config.data().prepare().min_rows(),
                  config.describe().min_rows()});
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

absl::Status Gate::CheckGroups(const v1::RunConfig& config) const {
  const int64_t persons = census_.PersonsIn(census_.used);
  if (const double share = config.data().held_out();
      rules_.complete && share > 0 && HasModel(config)) {
    const std::vector<bool> held_out = census_.HeldOut();
    const int64_t fewest = ProtectsRows(config)
                               ? std::llround(std::min(share, 1 - share) *
                                              static_cast<double>(persons))
                               : std::min(census_.PersonsIn(census_.trains),
                                          census_.PersonsIn(held_out));
    if (fewest < rules_.min_persons) return RefusedSplit(rules_);
  }
  if (!census_.rare_column.empty()) {
    return RefusedRows(
        absl::StrCat("the derived column ", Printable(census_.rare_column),
                     " sets ", rules_.TooFew(),
                     " at this site apart from all others (the site's "
                     "min_rows); choose larger groups, or leave the site out"));
  }
  if (!census_.has_rare_label) return absl::OkStatus();
  const std::string& outcome = config.data().outcome();
  return RefusedRows(absl::StrCat(
      "the model treats each value of the outcome", outcome.empty() ? "" : " ",
      Printable(outcome), " as a class, but some values occur in ",
      rules_.TooFew(),
      " at this site (the site's min_rows); derive an outcome with larger "
      "classes, or use a model for a numeric outcome"));
}

// `rows` is 0 if the gate does not read them.
absl::Status Gate::CheckBatches(const v1::RunConfig& config,
                                int64_t rows) const {
  if (!rules_.complete || !config.local().has_sgd() ||
      config.evaluation().only())
    return absl::OkStatus();
  auto batch = static_cast<double>(config.local().sgd().batch_size());
  // DP-SGD samples at a rate that follows from the rows that the run claims.
  if (const int64_t claimed = config.privacy().dp().rows();
      rows > 0 && claimed > 0) {
    batch *= static_cast<double>(rows) / static_cast<double>(claimed);
  }
  if (batch >= static_cast<double>(threshold_.min_rows))
    return absl::OkStatus();
  return RefusedBySite(
      absl::StrCat("a batch could have ", rules_.TooFew(),
                   " at this site; raise local.sgd.batch_size, for example to ",
                   std::bit_ceil(static_cast<uint64_t>(threshold_.min_rows))),
      "min_rows");
}

absl::Status Gate::Check(const RunData& data, const v1::RunConfig& config,
                         RowReader reader) {
  gap_.Clear();
  rules_ = RulesFor(data.site, config);
  threshold_ = {.min_rows = data.site.min_rows(),
                .bin_means = !rules_.complete};
  if (!ChecksRows(data, config)) {
    if (!rules_.unit_column.empty()) {
      PARLEY_RETURN_IF_ERROR(AllowsSettings(data.site, config));
      return RefusedBySite(
          "this site counts persons, which it can do only in a CSV file that "
          "its client reads",
          "unit_column");
    }
    PARLEY_RETURN_IF_ERROR(CheckBatches(config, 0));
    if (rules_.max_leverage == 1 || config.model().has_custom() ||
        !IsReadableTwice(data.spec))
      return absl::OkStatus();
    PARLEY_RETURN_IF_ERROR(CheckRun(config));
    return CheckColumns(data.spec, config, reader, rules_, nullptr).status();
  }
  // A run that the site refuses anyway must learn nothing about its rows.
  PARLEY_RETURN_IF_ERROR(AllowsSettings(data.site, config));
  const absl::StatusOr<bool> is_new =
      UpdateCensus(data.spec, config, reader, rules_, census_);
  if (IsNoSuchColumn(is_new.status()))
    return SuggestLacking(is_new.status(), data.spec, config);
  PARLEY_RETURN_IF_ERROR(is_new.status());
  if (*is_new) {
    admitted_.reset();
    columns_key_.clear();
  }
  PARLEY_RETURN_IF_ERROR(CheckCluster(data.spec, config));
  const bool may_lack =
      config.local().newton().lacking() != 0 && !config.evaluation().only();
  if (const absl::Status size = CheckSize(config); !size.ok()) {
    if (!may_lack) return SuggestLacking(size, data.spec, config);
    gap_.set_rows(true);
    gap_.set_left_out(true);
  } else if (may_lack) {
    FindLackingVariables(data.spec, config, gap_);
  }
  if (gap_.left_out()) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(CheckGroups(config));
  // A total over several sites may consist of each one's largest persons.
  const int64_t pooled_rows =
      (rules_.min_persons - 1) * census_.most_rows_of_person + 1;
  threshold_.pools =
      rules_.pools && config.describe().min_rows() >= pooled_rows;
  threshold_.pools_categories =
      rules_.pools && config.data().prepare().min_rows() >= pooled_rows;
  if (!rules_.unit_column.empty()) {
    threshold_.min_rows = census_.min_rows;
    v1::Site in_rows = data.site;
    in_rows.set_min_rows(pooled_rows);
    // That refusal would reveal the rows of one person.
    if (!AllowsSettings(in_rows, config).ok()) {
      return RefusedBySite(
          absl::StrCat("the model's bins or leaves could have ",
                       rules_.TooFew(),
                       ", since a person has several rows; raise its min_rows "
                       "and min_child_weight"),
          "unit_column");
    }
  }
  PARLEY_RETURN_IF_ERROR(CheckBatches(config, std::ssize(census_.persons)));
  const std::string key =
      absl::StrCat(reader == RowReader::kSurvey, config.SerializeAsString());
  if (key != columns_key_) {
    PARLEY_ASSIGN_OR_RETURN(
        columns_, CheckColumns(data.spec, config, reader, rules_, &census_));
    columns_key_ = key;
    if (!columns_.sketches.empty()) admitted_.reset();
  }
  threshold_.dominated = columns_.dominated;
  PARLEY_RETURN_IF_ERROR(LimitProducts(config, rules_, census_, threshold_));
  // This comes last, because it also reveals which levels the site has.
  return may_lack && reader == RowReader::kTrainer
             ? FindLackingLevels(data.spec, config, gap_)
             : absl::OkStatus();
}

Holds Gate::Preview(const RunData& data, const v1::RunConfig& config,
                    RowReader reader) {
  previewed_.clear();
  if (!ChecksRows(data, config) || !Check(data, config, reader).ok() ||
      !ComparesRows())
    return {};
  absl::StatusOr<v1::RowHistory> history = history_->Read();
  if (!history.ok()) return {};
  Holds holds =
      CompareAndRemember(census_, columns_.sketches, rules_, *history);
  LogDifferences(config, holds);
  return previewed_ = std::move(holds);
}

absl::StatusOr<Holds> Gate::Admit(const RunData& data,
                                  const v1::RunConfig& config, RowReader reader,
                                  const std::string& submitted_by) {
  PARLEY_RETURN_IF_ERROR(Check(data, config, reader));
  if (!ChecksRows(data, config) || !ComparesRows()) return Holds();
  if (admitted_) return *admitted_;

  const v1::Site::SimilarRows policy = rules_.similar_rows;
  const std::string& run = census_.sets[0].run();
  Holds differences;
  bool refused = false;
  const absl::Status recorded = history_->Update([&](v1::RowHistory& history) {
    const int sets = history.sets_size(), sketches = history.sketches_size();
    differences =
        CompareAndRemember(census_, columns_.sketches, rules_, history);
    if (rules_.complete && (differences.empty() || differences == previewed_))
      AcceptRun(census_, columns_.sketches, history);
    if (differences.empty()) return;
    refused = policy == v1::Site::REFUSE;
    if (refused) {
      history.mutable_sets()->DeleteSubrange(sets, history.sets_size() - sets);
      history.mutable_sketches()->DeleteSubrange(
          sketches, history.sketches_size() - sketches);
    } else if (std::ranges::any_of(
                   history.similar(), [&](const v1::SimilarRun& listed) {
                     return listed.run() == run && !listed.refused() &&
                            std::ranges::equal(listed.differences(),
                                               differences);
                   })) {
      return;
    }
    LogDifferences(config, differences);
    v1::SimilarRun& similar = *history.add_similar();
    similar.set_time(absl::ToUnixSeconds(absl::Now()));
    similar.set_run(run);
    similar.set_dataset(config.data().dataset());
    similar.set_submitted_by(Printable(submitted_by));
    similar.mutable_differences()->Add(differences.begin(), differences.end());
    similar.set_refused(refused);
  });
  if (!recorded.ok()) {
    LogWarning("cannot record the rows of run ", run, ": ", recorded.message());
    if (policy != v1::Site::RECORD) {
      return RefusedRows(
          "this site cannot compare the run's rows with those of earlier runs "
          "(similar_rows in its site file); its log has the reason");
    }
  }
  if (refused) {
    return RefusedBySite(
        absl::StrCat("the run's rows ", rules_.complete ? "or groups " : "",
                     "differ from those of an earlier run, or from the whole "
                     "data set, by ",
                     rules_.TooFew()),
        "similar_rows");
  }
  admitted_ = policy == v1::Site::HOLD ? differences : Holds();
  return *admitted_;
}

absl::StatusOr<std::unique_ptr<Trainer>> Gate::Guard(
    absl::StatusOr<std::unique_ptr<Trainer>> trainer) const {
  trainer = WithGap(gap_, std::move(trainer));
  // A training loop counts steps or tokens, and knows nothing of rows.
  if (!trainer.ok() || !rules_.complete || (*trainer)->AsLoop() != nullptr)
    return trainer;
  return std::make_unique<GatedTrainer>(*std::move(trainer), rules_,
                                        threshold_.min_rows);
}

}  // namespace parley
