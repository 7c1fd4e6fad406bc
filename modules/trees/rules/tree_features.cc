// Boosted trees.
#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/descriptors/tables.h"
#include "modules/trees/rules/trees.h"

namespace parley::features {
namespace {

// This text must agree with "Boosted trees" in docs/privacy.md.
std::string TreeSums(const Request& request) {
  if (!request.trains) return "";
  if (request.noised) {
    return "For each leaf of a random tree, the sums of its rows' gradients "
           "and Hessians, with noise.";
  }
  return absl::StrCat(
      "The number of rows, the training loss and, for the nodes of each tree, "
      "the sums of the rows' gradients and Hessians in each bin of each "
      "column. Such a sum may cover a single row. Round 1 also counts the rows "
      "of each class, and those in ranges of each column; it divides only "
      "ranges in which all sites together have at least ",
      std::max(request.run.model().trees().min_rows(), request.min_rows),
      " rows.",
      request.run.model().trees().weights().empty()
          ? ""
          : " The sums are weighted, and include the weight of each class. "
            "They reveal most about the rows with the largest weights.");
}

Feature NoiselessTreeOption(Setting setting, const char* reason) {
  Feature feature = ClientOption(std::move(setting), {By::kTrainer});
  feature.excludes = {{"privacy.dp", reason}};
  return feature;
}

}  // namespace

static_assert(ReviewedForProperties(31));

std::vector<Feature> TreeFeatures() {
  static constexpr char kNoSteps[] = "trees are grown without gradient steps";
  static constexpr char kIntegers[] = "trees are grown from sums of integers";
  static constexpr char kRandom[] =
      "private trees have random splits and noisy leaves";
  static constexpr char kSameSites[] =
      "with privacy.secure_sum, it needs every site in every round";
  return {
      {.setting = {"model.trees", GrowsTrees},
       .needs = Claims{{kCoordinator, "a coordinator must sum the histograms"},
                       {kAllSelected, kSameSites, "", NeedsSameClients},
                       {kAllAnswers, kSameSites, "", NeedsSameClients}},
       .removes =
           Claims{{kGradientSteps, kNoSteps},
                  {kAdjustableSteps, kNoSteps, "use model.trees.learning_rate"},
                  {kModelUpdates, kIntegers},
                  {kUploadEncoding, kIntegers},
                  {kDownloadEncoding, kIntegers}},
       .capability =
           Capability{.by = By::kTrainer,
                      .advice = kNativeClient,
                      .when = [](Run r) { return r.model().has_trees(); }},
       .sends = Disclosures{{Topic::kEachRound, TreeSums}},
       .keeps_state = kNone,
       .cost = kNone,
       .excludes = {{"privacy.dp.unit CLIENT",
                     "its noise protects rows or persons, not whole clients"}}},
      NoiselessTreeOption(
          {"model.trees.weights",
           [](Run r) { return !r.model().trees().weights().empty(); }},
          "clipping each row's gradient would undo its weight"),
      NoiselessTreeOption(
          {"model.trees.increasing",
           [](Run r) { return !r.model().trees().increasing().empty(); }},
          kRandom),
      NoiselessTreeOption(
          {"model.trees.decreasing",
           [](Run r) { return !r.model().trees().decreasing().empty(); }},
          kRandom)};
}

}  // namespace parley::features
