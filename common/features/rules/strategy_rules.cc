#include "common/features/rules/strategy_rules.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "common/config/complaints.h"
#include "common/config/run_queries.h"
#include "common/config/training_defaults.h"
#include "common/features/descriptors/aggregation_features.h"

namespace parley {
namespace {

// Reports the first setting that plans rounds with too few updates.
void CheckMinUpdates(const v1::RunConfig& config, Complaints& complaints) {
  const v1::Aggregation& aggregation = config.aggregation();
  const std::string path = StrategyPath(aggregation);
  const v1::Cohort& cohort = config.cohort();
  if (!cohort.has_min() || !complaints.InRange(path + ".faulty") ||
      !complaints.InRange(path + ".keep")) {
    return;
  }
  const features::MinimumUpdates minimum =
      features::StrategyOf(aggregation).robustness->minimum(aggregation);
  const int32_t least = minimum.count;
  const auto refuse = [&](absl::string_view fact, int64_t count) {
    complaints.Conflict(
        path, absl::StrCat("needs ", least, " updates in each round (",
                           minimum.formula, "), but ", fact, count));
  };
  if (const int64_t needed = PlanCohort(config).needed; needed < least) {
    refuse("the run's cohort has ", needed);
  } else if (cohort.has_min_to_continue() && cohort.min_to_continue() < least) {
    refuse("cohort.min_to_continue is ", cohort.min_to_continue());
  }
}

}  // namespace

std::string StrategyPath(const v1::Aggregation& aggregation) {
  return absl::StrCat("aggregation.",
                      v1::Aggregation::descriptor()
                          ->FindFieldByNumber(aggregation.strategy_case())
                          ->name());
}

int32_t MinUpdates(const v1::Aggregation& aggregation) {
  const auto minimum = features::StrategyOf(aggregation).robustness->minimum;
  return minimum == nullptr ? 1 : minimum(aggregation).count;
}

std::optional<int64_t> ToleratedFaults(const v1::Aggregation& aggregation,
                                       int64_t updates) {
  const auto faults = features::StrategyOf(aggregation).robustness->faults;
  if (faults == nullptr) return std::nullopt;
  return faults(aggregation, updates);
}

void CheckStrategyRules(const v1::RunConfig& config, Complaints& complaints) {
  if (config.equal_steps() &&
      (config.has_loop() || config.wire().overlap() ||
       (config.has_gossip() &&
        config.gossip().weights() != v1::Gossip::ROWS))) {
    complaints.Conflict("equal_steps",
                        "must not be true with loop, with wire.overlap, or in "
                        "a gossip run without weights: ROWS");
  }
  if (config.correct_drift() && !CanCorrectDrift(config)) {
    complaints.Conflict("correct_drift",
                        "requires equal_steps at sites with their own data, "
                        "and an exact mean of all their models, as with "
                        "aggregation.pooled or gossip.exact_average");
  }
  const bool weighs_peers = config.gossip().weights() == v1::Gossip::ROWS;
  if (config.gossip().leave_out_outliers() && !weighs_peers) {
    complaints.Conflict("gossip.leave_out_outliers", "requires weights: ROWS");
  }
  if (config.local().pooled_classes() &&
      (config.local().class_weight() != v1::LocalAlgorithm::BALANCED ||
       config.wire().overlap() || (config.has_gossip() && !weighs_peers))) {
    complaints.Conflict("local.pooled_classes",
                        "requires class_weight: BALANCED, and must not be true "
                        "with wire.overlap or in a gossip run without "
                        "weights: ROWS");
  }
  if (config.local().adam_w().share_moments() && !CanShareMoments(config)) {
    complaints.Conflict(
        "local.adam_w.share_moments",
        "requires a plain mean of the models, and must not be true with "
        "local.keep_optimizer_state, personal, loop, diagnostics, privacy.dp, "
        "wire.compress or wire.overlap");
  }
  if (config.has_gossip()) return;  // It refuses every aggregation.
  const v1::Aggregation& aggregation = config.aggregation();
  if (features::StrategyOf(aggregation).robustness->minimum != nullptr) {
    CheckMinUpdates(config, complaints);
  }
  if (aggregation.has_q_fed_avg() && !aggregation.q_fed_avg().has_lipschitz() &&
      !config.local().has_step_size()) {
    complaints.Missing("aggregation.q_fed_avg.lipschitz",
                       "without local.step_size, set it to 1 divided by the "
                       "clients' step size");
  }
}

std::vector<std::string> StrategyWarnings(const v1::RunConfig& config) {
  const v1::Aggregation& aggregation = config.aggregation();
  const int64_t updates = PlanCohort(config).needed;
  if (ToleratedFaults(aggregation, updates) == 0) {
    const char* const remedy = aggregation.has_trimmed_mean() ? "raise trim"
                               : MinUpdates(aggregation) > 1
                                   ? "raise faulty"
                                   : "it needs at least 3";
    return {absl::StrCat(
        StrategyPath(aggregation), " tolerates no faulty client with ", updates,
        updates == 1 ? " client" : " clients", " in a round; ", remedy)};
  }
  const v1::LocalAlgorithm& local = config.local();
  if (aggregation.has_fed_nova() &&
      (local.has_gd() || local.sgd().has_steps())) {
    return {
        "aggregation.fed_nova equals fed_avg if all clients take the same "
        "number of steps; set local.sgd.epochs"};
  }
  return {};
}

}  // namespace parley
