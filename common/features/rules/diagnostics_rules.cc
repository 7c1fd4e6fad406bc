#include "common/features/rules/diagnostics_rules.h"

#include "absl/strings/str_cat.h"
#include "common/config/local_options.h"
#include "common/config/saturating.h"

namespace parley {
namespace {

void CheckAverageDirection(const v1::RunConfig& config,
                           Complaints& complaints) {
  if (!config.diagnostics().has_average_direction()) return;
  const v1::AverageDirection& asked = config.diagnostics().average_direction();
  const std::string path = "diagnostics.average_direction";
  if (!config.has_gossip()) {
    complaints.Conflict(
        path, "requires gossip: it measures how the peers' models differ");
  }
  if (!asked.has_probe() && !config.data().has_test()) {
    complaints.Conflict(
        path,
        "needs a data set on which to compare the peers' models: set data.test "
        "or diagnostics.average_direction.probe");
  }
  if (const int peers = config.data().partition().parts();
      peers > kMostMeasuredPeers) {
    complaints.Conflict(
        path, absl::StrCat("must not be set with ", peers, " peers: at most ",
                           kMostMeasuredPeers, " are supported"));
  }
  if (asked.has_every() && asked.has_per_decade()) {
    complaints.Conflict(path + ".every", "must not be set with per_decade");
  }
}

}  // namespace

int64_t MeasuringBytes(int64_t peers, int64_t model_bytes, int64_t parameters) {
  constexpr int64_t kVectors = 13;  // of doubles, in modules/papers/curvature
  return Plus(Times(peers, model_bytes), Times(parameters, 8 * kVectors));
}

void CheckDiagnosticsRules(const v1::RunConfig& config,
                           Complaints& complaints) {
  CheckAverageDirection(config, complaints);
  if (!config.diagnostics().has_direction_gap()) return;
  const std::string path = "diagnostics.direction_gap";
  const v1::Model& model = config.model();
  if (!(model.has_logistic() || model.has_linear_regression()) ||
      model.logistic().bias() || model.linear_regression().bias()) {
    complaints.Conflict(path,
                        "requires model { logistic { bias: false } } or "
                        "linear_regression { bias: false }: it is defined only "
                        "for linear models without an intercept");
  }
  if (config.precision() != v1::FLOAT64) {
    complaints.Conflict(path,
                        "requires precision: FLOAT64, because float32 training "
                        "stalls long before the model's direction converges");
  }
  if (!config.data().has_train()) {
    complaints.Conflict(path,
                        "needs data.train, because the coordinator computes it "
                        "from all training rows and clients never send theirs. "
                        "Set data.train, or remove the diagnostic and compare "
                        "the model yourself: a run with local.gd.steps 1 gives "
                        "the centralized baseline (see docs/local-gd.md)");
  }
  if (!config.diagnostics().direction_gap().centralized()) return;
  const std::string why = WhyNotCentralized(config.local());
  if (!why.empty()) {
    complaints.Conflict(path + ".centralized", "is true: " + why);
  }
}

}  // namespace parley
