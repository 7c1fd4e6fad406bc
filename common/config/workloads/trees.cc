// model.trees: gradient-boosted trees.
#include <algorithm>
#include <cstdint>

#include "common/config/default_macros.h"
#include "common/config/workloads/kinds.h"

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

// The defaults of the trees must give way to the earlier model's settings.
void InheritTrees(const v1::RunConfig& earlier, v1::RunConfig* config) {
  if (!earlier.model().has_trees()) return;
  *config->mutable_model()->mutable_trees() = earlier.model().trees();
  if (!earlier.data().has_prepare()) config->mutable_data()->clear_prepare();
}

}  // namespace

Workload TreesWorkload() {
  using Run = const v1::RunConfig&;
  return {.kind = WorkloadKind::kTrees,
          .setting = "model.trees",
          .is_selected = [](Run run) { return run.model().has_trees(); },
          .fill_defaults = FillTreeDefaults,
          .inherit = InheritTrees,
          // The difference of two histograms would reveal a lost site's counts.
          .needs_same_sites =
              [](Run run) {
                return run.privacy().has_secure_sum() &&
                       !run.privacy().has_dp();
              },
          .answers = Workload::Answers::kSums,
          .coding = Workload::Coding::kKeepMissing,
          .prepares_columns = true,
          .samples_rows = false,
          .accepts_start = false,
          .averages = false};
}

bool GrowsTrees(const v1::RunConfig& config) {
  return config.model().has_trees() && !config.evaluation().only();
}

}  // namespace parley
