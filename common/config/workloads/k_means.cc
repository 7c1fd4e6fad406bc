// model.k_means: clusters by Lloyd's algorithm.
#include <string>

#include "common/config/complaints.h"
#include "common/config/default_macros.h"
#include "common/config/workloads/kinds.h"

namespace parley {
namespace {

void FillKMeansDefaults(v1::RunConfig* config) {
  DEFAULT(config->mutable_stop(), rounds, 100);
  DefaultToZeros(config->mutable_start());
}

void CheckKMeansRules(const v1::RunConfig& config, Complaints& complaints) {
  const auto refuse = [&](bool present, const std::string& path,
                          absl::string_view why) {
    if (present) complaints.Incompatible(path, "model.k_means", why);
  };
  const v1::LocalAlgorithm& local = config.local();
  if (local.kind_case() != v1::LocalAlgorithm::KIND_NOT_SET) {
    refuse(true, "local." + KindOf(local),
           "the coordinator moves the centroids; remove it");
  }
  refuse(!config.start().has_zeros(), "start",
         "it starts from the columns' means and deviations; remove it");
  refuse(config.precision() == v1::FLOAT64, "precision",
         "the centroids are FLOAT32; remove it");
  constexpr char kNoPrediction[] = "clusters predict no outcome; remove it";
  refuse(!config.data().formula().empty(), "data.formula", kNoPrediction);
  refuse(config.data().has_test(), "data.test", kNoPrediction);
  refuse(config.evaluation().only(), "evaluation.only", kNoPrediction);
}

}  // namespace

Workload KMeansWorkload() {
  using Run = const v1::RunConfig&;
  return {.kind = WorkloadKind::kKMeans,
          .setting = "model.k_means",
          .is_selected = [](Run run) { return run.model().has_k_means(); },
          .fill_defaults = FillKMeansDefaults,
          .check = CheckKMeansRules,
          // The difference of two rounds would reveal a lost site's sums.
          .needs_same_sites =
              [](Run run) { return run.privacy().has_secure_sum(); },
          .answers = Workload::Answers::kSums,
          .samples_rows = false,
          .accepts_start = false,
          .averages = false};
}

}  // namespace parley
