// model.trees at a site.
#include <cstdint>
#include <memory>

#include "absl/strings/str_cat.h"
#include "client/session/site.h"
#include "client/session/workloads/site_workload.h"
#include "common/config/workloads/kinds.h"
#include "common/features/tree_options.h"
#include "common/trees/tree_trainer.h"

namespace parley {
namespace {

absl::Status AllowsTreeSettings(const v1::Site& site,
                                const v1::RunConfig& config) {
  const int64_t rows = config.model().trees().min_rows();
  if (!GrowsTrees(config) || config.privacy().has_dp() ||
      rows >= site.min_rows()) {
    return absl::OkStatus();
  }
  return RefusedBySite(
      absl::StrCat("the bins of the trees may hold as few as ", rows,
                   " rows; set model.trees.min_rows to at least ",
                   site.min_rows()),
      "min_rows");
}

absl::Status AllowsTreeTrainer(const v1::Site& site, Trainer& trainer) {
  const TreeTrainer* const trees = trainer.AsTrees();
  if (trees == nullptr || trees->settings().evaluates_only)
    return absl::OkStatus();
  if (!trees->settings().privacy && trees->rows() < site.min_rows()) {
    return RefusedBySite(absl::StrCat("the run leaves this site fewer than ",
                                      site.min_rows(), " training rows"),
                         "min_rows");
  }
  return AllowsUpdate(site, TreeBytesPerRound(trees->settings()));
}

SumSettings TreeSumSettings(const v1::RunConfig& config) {
  return {.trees = std::make_shared<TreeSettings>(TreeSettingsOf(config))};
}

}  // namespace

SiteWorkload TreesAtSite() {
  return {.allows_settings = AllowsTreeSettings,
          .allows_trainer = AllowsTreeTrainer,
          .sum_settings = TreeSumSettings};
}

}  // namespace parley
