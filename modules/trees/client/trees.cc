// model.trees at a site.
#include "modules/trees/rules/trees.h"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/sdk/row_weights.h"
#include "client/sdk/sum_trainer.h"
#include "client/session/hooks.h"
#include "client/session/site.h"
#include "client/session/site_workload.h"
#include "client/tasks/failure_marks.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/measures/model_measures.h"
#include "modules/tables/answers/declarations.h"
#include "modules/trees/model/grower.h"
#include "modules/trees/model/steps.h"
#include "modules/trees/model/tree_site.h"
#include "modules/trees/rules/tree_options.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

// A site cannot keep small cells out of its histograms, so it needs the other
// sites' rows to cover them. A leaf then has enough rows if fewer could not
// reach its least sum of Hessians.
absl::Status AllowsLeaves(const DisclosureRules& rules,
                          const v1::RunConfig& config) {
  if (!rules.pools) {
    return RefusedBySite(
        "a sum of a tree may cover a single row, so this site grows trees only "
        "with privacy.dp within a budget of its own, or without noise in a "
        "secure sum that it pools with pinned sites",
        "disclosure");
  }
  if (config.local().class_weight() == v1::LocalAlgorithm::BALANCED) {
    return RefusedBySite(
        "with balanced classes, this site cannot bound the rows of a leaf; "
        "list local.class_weights instead",
        "disclosure");
  }
  const std::optional<double> largest =
      LargestHessian(config, config.model().classes() > 2);
  if (!largest) {
    return RefusedBySite(
        "with unbounded weights, this site cannot bound the rows of a leaf; "
        "let model.trees.weights name a derived column such as pmin(weight, 5)",
        "disclosure");
  }
  const double needed = *largest * static_cast<double>(rules.min_persons);
  if (config.model().trees().min_child_weight() >= needed)
    return absl::OkStatus();
  return RefusedBySite(
      absl::StrCat("a leaf may hold ", rules.TooFew(),
                   "; set model.trees.min_child_weight to at least ", needed),
      "min_rows");
}

absl::Status AllowsTreeSettings(const v1::Site& site,
                                const v1::RunConfig& config) {
  const DisclosureRules rules = RulesFor(site, config);
  if (!GrowsTrees(config) || rules.lifted || site.min_rows() <= 1)
    return absl::OkStatus();
  if (config.privacy().has_dp()) {
    return RefusedBySite(
        "a leaf of a random tree may hold a single row, and this site relies "
        "on noise only within a max_epsilon of its own",
        "min_rows");
  }
  PARLEY_RETURN_IF_ERROR(AllowsLeaves(rules, config));
  const int64_t rows = config.model().trees().min_rows();
  if (rows >= site.min_rows()) {
    return absl::OkStatus();
  }
  return RefusedBySite(
      absl::StrCat("the bins of the trees may hold as few as ", rows,
                   " rows; set model.trees.min_rows to at least ",
                   site.min_rows()),
      "min_rows");
}

absl::Status OfTreeRequest(const absl::Status& status) {
  if (absl::IsNotFound(status)) return Marked(status, kPublicMark);
  return InvalidRequest(absl::StrCat(
      "protocol error (a bug or a Parley version mismatch): the request of "
      "model.trees is invalid: ",
      status.message()));
}

// Answers with the sums that a question asks for, and with the evaluation of
// the trees that it has followed.
class TreeSumTrainer final : public SumTrainer {
 public:
  TreeSumTrainer(TreeSite site, double effective_rows)
      : site_(std::move(site)), effective_rows_(effective_rows) {}

  double rows() const override { return effective_rows_; }

  // A cell of a histogram may have a single row; see AllowsLeaves.
  absl::Status Declare(Declarations& site) override {
    for (const char* entry :
         {kSumsEntry, kTreeRowsEntry, kTreeTargetsEntry, kTreeWeightsEntry})
      site.PooledCells().Covers(entry);
    return absl::OkStatus();
  }

  absl::StatusOr<SumAnswer> Answer(const SumRequest& request) override {
    v1::TreeQuestion question;
    v1::TreeHistory history;
    if (!question.ParseFromString(request.task.question()) ||
        !history.ParseFromString(request.task.history())) {
      return OfTreeRequest(
          absl::InvalidArgumentError("it does not fit the run"));
    }
    const absl::Status followed = site_.Follow(history, question.digest());
    if (!followed.ok()) return OfTreeRequest(followed);
    SumAnswer answer;
    const bool trains = request.task.kind() == v1::TRAIN;
    if (!trains) {
      PARLEY_ASSIGN_OR_RETURN(answer.result, Evaluate());
      if (!question.has_round()) return answer;
    }
    absl::StatusOr<Tally> sums = site_.Sum(question, request.packed);
    if (!sums.ok()) return OfTreeRequest(sums.status());
    answer.sums = *std::move(sums);
    if (site_.settings().privacy)
      answer.sensitivity = kClippedUnits / kCountScale;
    if (!trains) return answer;
    answer.result.examples = static_cast<double>(site_.rows());
    if (const std::optional<double> loss = site_.loss()) {
      answer.result.metrics["loss"] = *loss;
    }
    return answer;
  }

 private:
  absl::StatusOr<TrainResult> Evaluate() const {
    MeasureSink<float> sink;
    const EvalSums sums = site_.Evaluate(site_.measures() ? &sink : nullptr);
    if (sums.examples == 0) {
      return absl::UnimplementedError(
          "this client has no held-out rows to evaluate on (data.held_out)");
    }
    TrainResult result = {.examples = sums.examples};
    result.metrics = LossAndAccuracy(sums, site_.settings().classes == 0
                                               ? TargetKind::kReal
                                               : TargetKind::kClass);
    if (site_.measures() && sums.measurable) {
      result.blobs[kMeasuresBlob] = sink.measures.ToBytes();
    }
    return result;
  }

  TreeSite site_;
  const double effective_rows_;
};

SumSettings TreeSumSettings(const v1::RunConfig& config) {
  const auto settings = std::make_shared<TreeSettings>(TreeSettingsOf(config));
  const auto make = [settings, measures = Measures(config)](
                        Dataset<float> train, Dataset<float> held_out) {
    const double effective =
        settings->weighted ? EffectiveRows(settings->features, train.All())
                           : static_cast<double>(train.rows());
    return std::make_unique<TreeSumTrainer>(
        TreeSite(*settings, std::move(train), std::move(held_out), measures),
        settings->evaluates_only ? 0 : effective);
  };
  return {.from_float32 = make, .auxiliary = settings->weighted ? 1 : 0};
}

}  // namespace

void TreesModule::AddTo(SessionHooks& hooks) {
  hooks.workloads[kTreesSetting] = {.allows_settings = AllowsTreeSettings,
                                    .sum_settings = TreeSumSettings};
}

}  // namespace parley
