// Clusters by k-means.
#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/features/descriptors/tables.h"

namespace parley::features {
namespace {

std::string ClusterSums(const Request& request) {
  if (!request.trains) return "";
  return absl::StrCat(
      "The number of rows, their mean squared distance to the ",
      request.run.model().k_means().clusters(),
      " centroids, and the number and the column sums of the rows that are "
      "nearest to each centroid. Such a sum may cover a single row. Round 1 "
      "sends each column's sum and sum of squares instead.");
}

}  // namespace

static_assert(ReviewedForProperties(31));

std::vector<Feature> KMeansFeatures() {
  static constexpr char kNoSteps[] = "k-means takes no gradient steps";
  static constexpr char kExact[] = "k-means is computed from exact sums";
  static constexpr char kSameSites[] =
      "with privacy.secure_sum, it needs every site in every round";
  return {
      {.setting = {"model.k_means",
                   [](Run r) { return r.model().has_k_means(); }},
       .needs = Claims{{kCoordinator, "a coordinator must sum the clusters"},
                       {kCurrentModel, kNeedsPreviousRound},
                       {kAllSelected, kSameSites, "", NeedsSameClients},
                       {kAllAnswers, kSameSites, "", NeedsSameClients}},
       .removes = Claims{{kGradientSteps, kNoSteps},
                         {kAdjustableSteps, kNoSteps},
                         {kModelUpdates, kExact},
                         {kUploadEncoding, kExact},
                         {kDownloadEncoding, kExact},
                         {kClientEvaluation, "clusters predict no outcome"}},
       .capability = Capability{.by = By::kTrainer, .advice = kNativeClient},
       .sends = Disclosures{{Topic::kEachRound, ClusterSums}},
       .keeps_state = kNone,
       .cost = kNone}};
}

}  // namespace parley::features
