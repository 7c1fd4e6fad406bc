// model.trees: gradient-boosted trees.
#include "modules/trees/rules/trees.h"

#include <algorithm>
#include <cstdint>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/config/complaints.h"
#include "common/config/default_macros.h"
#include "common/config/hooks.h"
#include "common/config/workload.h"
#include "common/features/descriptors/tables.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

void FillTreeDefaults(v1::RunConfig* config) {
  v1::Data* const data = config->mutable_data();
  const auto may_be_csv = [](const v1::Source& source) {
    return source.has_csv() || source.kind_case() == v1::Source::KIND_NOT_SET;
  };
  if (!data->has_prepare() && !config->model().has_features() &&
      may_be_csv(data->train()) && may_be_csv(data->test())) {
    data->mutable_prepare()->mutable_auto_();
  }
  v1::Trees* const trees = config->mutable_model()->mutable_trees();
  DEFAULT(trees, min_rows,
          data->prepare().has_min_rows() ? data->prepare().min_rows() : 10);
  DEFAULT(trees, max_rounds,
          std::clamp<int64_t>(config->stop().rounds(), 1, 1'000'000));
  if (config->privacy().has_dp()) {
    DEFAULT(trees, depth, 4);
    DEFAULT(trees, bins, 32);
  }
  DefaultToZeros(config->mutable_start());
}

void CheckTreeRules(const v1::RunConfig& config, Complaints& complaints) {
  const auto refuse = [&](bool present, const std::string& path,
                          absl::string_view why) {
    if (present) complaints.Incompatible(path, "model.trees", why);
  };
  const v1::Data& data = config.data();
  refuse(config.precision() == v1::FLOAT64, "precision",
         "trees compare FLOAT32 values, as XGBoost's do");
  refuse(!data.formula().empty(), "data.formula",
         "trees find interactions and curves themselves; use data.outcome and "
         "data.columns");
  for (int i = 0; i < data.prepare().column_size(); ++i) {
    const v1::PrepareNumber& number = data.prepare().column(i).number();
    refuse(number.scale() > v1::PrepareNumber::STANDARDIZE || number.log() ||
               number.missing() > v1::PrepareNumber::MEAN ||
               number.indicator() || number.has_clip(),
           absl::StrCat("data.prepare.column[", i, "].number"),
           "trees take numbers and missing values as they are; keep only low "
           "and high");
  }
  if (!GrowsTrees(config)) return;
  for (const std::string& name : config.model().trees().decreasing()) {
    if (std::ranges::count(config.model().trees().increasing(), name) == 0)
      continue;
    complaints.Conflict(
        "model.trees.decreasing",
        absl::StrCat("names ", name,
                     ", which is also in model.trees.increasing"));
  }
  const v1::LocalAlgorithm& local = config.local();
  if (local.kind_case() != v1::LocalAlgorithm::KIND_NOT_SET) {
    refuse(true, "local." + KindOf(local),
           "the coordinator grows the trees; remove it");
  }
  refuse(!config.start().has_zeros(), "start",
         "boosting begins without trees; to add trees to a run, resume it");
  const int64_t room = config.model().trees().max_rounds();
  if (config.stop().rounds() > room && complaints.InRange("stop.rounds") &&
      complaints.InRange("model.trees.max_rounds")) {
    complaints.Conflict(
        "stop.rounds",
        absl::StrCat("is ", config.stop().rounds(),
                     ": must be at most model.trees.max_rounds, which is ",
                     room, " and cannot change once the run has begun"));
  }
}

// The defaults of the trees must give way to the earlier model's settings.
void InheritTrees(const v1::RunConfig& earlier, v1::RunConfig* config) {
  if (!earlier.model().has_trees()) return;
  v1::Trees trees = earlier.model().trees();
  // An evaluation that names weights gets the same rows as training did.
  trees.set_weights(config->model().trees().weights());
  trees.clear_increasing();
  trees.clear_decreasing();
  *config->mutable_model()->mutable_trees() = trees;
  if (!earlier.data().has_prepare()) config->mutable_data()->clear_prepare();
}

Workload TreesWorkload() {
  using Run = const v1::RunConfig&;
  return {
      .setting = kTreesSetting,
      .is_selected = [](Run run) { return run.model().has_trees(); },
      .fill_defaults = FillTreeDefaults,
      .check = CheckTreeRules,
      .inherit = InheritTrees,
      // The difference of two histograms would reveal a lost site's counts.
      .needs_same_sites =
          [](Run run) {
            return run.privacy().has_secure_sum() && !run.privacy().has_dp();
          },
      .pools_categories =
          [](Run run) {
            return GrowsTrees(run) && run.data().has_prepare() &&
                   run.privacy().has_secure_sum() && !run.privacy().has_dp();
          },
      .answers = Workload::Answers::kSums,
      .coding = Workload::Coding::kKeepMissing,
      .prepares_columns = true,
      .has_local = false,
      .samples_rows = false,
      .accepts_start = false,
      .averages = false,
      .analysis = v1::StudyPlan::TREES};
}

}  // namespace

bool GrowsTrees(const v1::RunConfig& config) {
  return config.model().has_trees() && !config.evaluation().only();
}

void TreesModule::AddTo(RunHooks& hooks) {
  hooks.workloads.push_back(TreesWorkload());
  hooks.features.emplace_back(kName, [](std::vector<features::Feature>& all) {
    InsertBefore("aggregation", features::TreeFeatures(), all);
  });
}

}  // namespace parley
