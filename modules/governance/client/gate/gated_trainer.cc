#include "modules/governance/client/gate/gated_trainer.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/sdk/forwarding_trainer.h"
#include "client/sdk/sum_trainer.h"
#include "client/session/site.h"
#include "common/base/map_lookup.h"
#include "common/base/status_macros.h"
#include "common/model/shared_loss.h"
#include "modules/statistics/fit/fit_declaration.h"

namespace parley {
namespace {

// Relies on the number of rows that each result declares, so it also covers
// data that only the trainer can read.
class GatedTrainer final : public ForwardingTrainer, private SumTrainer {
 public:
  GatedTrainer(std::unique_ptr<Trainer> trainer, DisclosureRules rules,
               int64_t min_batch_rows, Coverage coverage)
      : ForwardingTrainer(std::move(trainer)),
        rules_(std::move(rules)),
        min_batch_rows_(min_batch_rows),
        coverage_(std::move(coverage)),
        sums_(ForwardingTrainer::AsSums()) {
    if (sums_ != nullptr) rows_hash = sums_->rows_hash;
  }

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    return Checked(ForwardingTrainer::Train(Limited(task), parameters),
                   "update");
  }
  absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) override {
    return Checked(ForwardingTrainer::Evaluate(Limited(task), parameters),
                   "evaluation");
  }
  SumTrainer* AsSums() override { return sums_ != nullptr ? this : nullptr; }

 private:
  double rows() const override { return sums_->rows(); }
  absl::Status CheckLimits(const v1::Site& site) const override {
    return sums_->CheckLimits(site);
  }
  absl::StatusOr<SumAnswer> Answer(const SumRequest& request) override {
    PARLEY_ASSIGN_OR_RETURN(SumAnswer answer, sums_->Answer(request));
    if (answer.sums) PARLEY_RETURN_IF_ERROR(coverage_.Check(*answer.sums));
    for (const auto& [name, number] : answer.result.metrics)
      PARLEY_RETURN_IF_ERROR(coverage_.Check(name));
    for (const auto& [name, blob] : answer.result.blobs)
      PARLEY_RETURN_IF_ERROR(coverage_.Check(name));
    if (request.packed == nullptr) return answer;
    for (const v1::Tally::Entry& entry : request.packed->entries())
      PARLEY_RETURN_IF_ERROR(coverage_.Check(entry.name()));
    return answer;
  }

  TrainTask Limited(TrainTask task) const {
    task.min_batch_rows = min_batch_rows_;
    return task;
  }

  // With class weights, the weight of an update is more than its rows.
  static double RowsBehind(const TrainResult& result) {
    const double factor = FindValue(result.metrics, kRowWeight).value_or(1);
    return std::round(result.examples / std::max(factor, 1.0));
  }

  absl::StatusOr<TrainResult> Checked(absl::StatusOr<TrainResult> result,
                                      const char* what) const {
    if (!rules_.apply || rules_.pools_model || !result.ok() ||
        result->examples == 0 ||
        RowsBehind(*result) >= static_cast<double>(rules_.min_persons))
      return result;
    return RefusedBySite(
        absl::StrCat("this site's ", what, " would cover ", rules_.TooFew()),
        "min_rows");
  }

  const DisclosureRules rules_;
  const int64_t min_batch_rows_;
  const Coverage coverage_;
  SumTrainer* const sums_;  // May be null.
};

}  // namespace

absl::Status DeclareGradients(const std::string& spec,
                              const v1::RunConfig& config, Declarations& site,
                              const RowEdits& edits) {
  PARLEY_ASSIGN_OR_RETURN(
      Examples<double> rows,
      LoadCsv<double>(ReaderOptions(spec, config, RowReader::kTrainer),
                      RowFilter(site.options().training)));
  edits.SetConstants(rows);
  return DeclareDesign(config, Dataset<double>(std::move(rows)).All(), site)
      .status();
}

absl::Status DeclareEvaluation(const std::string& spec,
                               const v1::RunConfig& config,
                               const RowCensus& census, Declarations& site) {
  PARLEY_ASSIGN_OR_RETURN(
      const SourceTargets targets,
      LoadCsvTargets(ReaderOptions(spec, config, RowReader::kTrainer)));
  PARLEY_RETURN_IF_ERROR(site.CheckRows(std::ssize(targets.values)));
  for (const std::vector<bool>& rows : {census.trains, census.HeldOut()}) {
    if (site.IsDominated(targets.values, RowCensus::ListOf(rows)))
      return site.RevealsPerson("the sums of the outcome",
                                "derive its logarithm");
  }
  return absl::OkStatus();
}

std::unique_ptr<Trainer> WithGate(std::unique_ptr<Trainer> trainer,
                                  const DisclosureRules& rules,
                                  int64_t min_batch_rows, Coverage coverage) {
  // A training loop counts steps or tokens, and knows nothing of rows.
  if (trainer->AsLoop() != nullptr ||
      (!rules.apply && trainer->AsSums() == nullptr))
    return trainer;
  return std::make_unique<GatedTrainer>(std::move(trainer), rules,
                                        min_batch_rows, std::move(coverage));
}

}  // namespace parley
