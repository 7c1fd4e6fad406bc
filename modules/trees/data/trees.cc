// model.trees: the forest, its evaluation on a test set, and its export.
#include "modules/trees/rules/trees.h"

#include <cmath>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/measures/model_measures.h"
#include "common/setup/hooks.h"
#include "modules/trees/model/forest.h"
#include "modules/trees/model/objective.h"
#include "modules/trees/model/xgboost_json.h"
#include "modules/trees/rules/tree_options.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

// Walks only the trees that a forest has gained since the previous call.
class ForestEvaluator final : public CentralEvaluator {
 public:
  ForestEvaluator(const v1::RunConfig& config, Dataset<float> data)
      : settings_(TreeSettingsOf(config)),
        target_kind_(TargetKindOf(config.model())),
        wants_measures_(Measures(config)),
        data_(std::move(data)) {}

  std::map<std::string, double> Evaluate(
      const ParameterVector& parameters) override {
    const absl::Span<const float> w = parameters.As<float>();
    const Forest forest(settings_, w);
    if (w.first(walked_.size()) != walked_) rounds_ = 0;
    const absl::Status added =
        forest.AddMargins(rounds_, data_.All(), margins_);
    measures_ = ModelMeasures();
    if (!added.ok()) {
      LogError("cannot evaluate the model: ", added.message());
      rounds_ = 0;
      return {{"loss", NAN}};
    }
    rounds_ = forest.rounds();
    walked_.assign(w.data(), w.data() + Forest::OffsetOf(settings_, rounds_));
    MeasureSink<float> sink;
    const EvalSums sums = ScoreMargins(settings_, margins_, data_.All().target,
                                       wants_measures_ ? &sink : nullptr);
    if (sums.measurable) measures_ = std::move(sink.measures);
    std::map<std::string, double> metrics = LossAndAccuracy(sums, target_kind_);
    metrics.merge(measures_.Numbers());
    return metrics;
  }

  std::vector<int64_t> confusion() const override {
    return measures_.confusion();
  }

 private:
  const TreeSettings settings_;
  const TargetKind target_kind_;
  const bool wants_measures_;
  const Dataset<float> data_;
  int64_t rounds_ = 0;         // Those that `margins_` includes.
  std::vector<float> walked_;  // Their parameters.
  std::vector<float> margins_;
  ModelMeasures measures_;
};

SumTraffic TreeTraffic(const v1::RunConfig& config, int64_t model_bytes) {
  const v1::Trees& trees = config.model().trees();
  const bool noised = config.privacy().has_dp();
  // A site gets each tree about twice: in questions, and when it is done.
  return {.bytes_down = model_bytes / trees.max_rounds(),
          .bytes_up = TreeBytesPerRound(TreeSettingsOf(config)),
          // Without noise, each level of a tree takes a sum of its own.
          .sums = noised ? 1 : trees.depth(),
          .training_has_model = false,
          .evaluation_has_model = noised};
}

absl::StatusOr<std::unique_ptr<Model<float>>> MakeTrees(
    const v1::RunConfig& config, const DataFacts& facts) {
  PARLEY_RETURN_IF_ERROR(CheckMonotoneColumns(config));
  return MakeForestModel(TreeSettingsOf(config, facts));
}

std::vector<std::string> TreeFeatureNames(const v1::RunConfig& config) {
  std::vector<std::string> names;
  for (TreeFeature& feature : TreeFeaturesOf(config)) {
    names.push_back(std::move(feature.name));
  }
  return names;
}

absl::StatusOr<std::string> TreesToJson(const v1::RunConfig& config,
                                        absl::Span<const float> parameters,
                                        FileNotes notes) {
  if (TargetKindOf(config.model()) != TargetKind::kReal) {
    std::vector<std::string> labels = ClassNamesOf(config.model());
    while (std::ssize(labels) < config.model().classes()) {
      labels.push_back(absl::StrCat(labels.size()));
    }
    notes["class_names"] = Json::Array(labels).ToString();
  }
  return ForestToXgboost(TreeSettingsOf(config), parameters,
                         config.data().columns().empty()
                             ? std::vector<std::string>()
                             : TreeFeatureNames(config),
                         {notes.begin(), notes.end()});
}

}  // namespace

void TreesModule::AddTo(SetupHooks& hooks) {
  using Run = WorkloadModel::Run;
  hooks.workloads[kTreesSetting] = {
      .traffic = TreeTraffic,
      .make_model = MakeTrees,
      .make_evaluator = [](Run run, Dataset<float> test)
          -> std::unique_ptr<CentralEvaluator> {
        return std::make_unique<ForestEvaluator>(run, std::move(test));
      },
      .check_parameters =
          [](Run run, absl::Span<const float> parameters) {
            const TreeSettings settings = TreeSettingsOf(run);
            return Forest(settings, parameters).Check();
          },
      .to_json = TreesToJson,
      .feature_names =
          [](Run run) {
            std::vector<std::string> names = TreeFeatureNames(run);
            MakeXgboostNames(names);
            return names;
          }};
}

}  // namespace parley
