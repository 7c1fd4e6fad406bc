#include "common/features/rules/strategy_rules.h"

#include <algorithm>
#include <cmath>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "common/config/complaints.h"
#include "common/config/run_queries.h"

namespace parley {
namespace {

// Reports each of the settings that is present beside the option at `path`.
struct StrategyConflict {
  void operator()(bool present, absl::string_view setting,
                  absl::string_view why) const {
    if (!present) return;
    complaints.Conflict(
        path, absl::StrCat("cannot be combined with ", setting, ": ", why));
  }

  Complaints& complaints;
  std::string path;
};

// Reports the first setting that plans rounds with too few updates.
void CheckMinUpdates(const v1::RunConfig& config, Complaints& complaints) {
  const v1::Aggregation& aggregation = config.aggregation();
  const std::string path = StrategyPath(aggregation);
  const v1::Cohort& cohort = config.cohort();
  if (!cohort.has_min() || !complaints.InRange(path + ".faulty") ||
      !complaints.InRange(path + ".keep")) {
    return;
  }
  const int32_t least = MinUpdates(aggregation);
  const auto refuse = [&](absl::string_view fact, int64_t count) {
    complaints.Conflict(
        path, absl::StrCat("needs ", least, " updates in each round (",
                           aggregation.has_bulyan() ? "4·faulty + 3"
                           : least == 2 * aggregation.krum().faulty() + 3
                               ? "2·faulty + 3"
                               : "keep + faulty",
                           "), but ", fact, count));
  };
  if (const int64_t needed = PlanCohort(config).needed; needed < least) {
    refuse("the run's cohort has ", needed);
  } else if (cohort.has_min_to_continue() && cohort.min_to_continue() < least) {
    refuse("cohort.min_to_continue is ", cohort.min_to_continue());
  }
}

void CheckFedNova(const v1::RunConfig& config, Complaints& complaints) {
  const v1::LocalAlgorithm& local = config.local();
  const StrategyConflict refuse{complaints, "aggregation.fed_nova"};
  constexpr char kUndefined[] =
      "its normalization is defined only for plain, momentum or proximal "
      "gradient steps that start anew in each round";
  refuse(local.has_adam_w(), "local.adam_w", kUndefined);
  refuse(local.has_exact_prox(), "local.exact_prox", kUndefined);
  refuse(local.keep_optimizer_state(), "local.keep_optimizer_state",
         kUndefined);
  refuse(local.momentum() != 0 && local.proximal() != 0,
         "both local.momentum and local.proximal", kUndefined);
  refuse(local.step_size().has_over_steps(), "local.step_size.over_steps",
         "both divide an update by its number of steps");
  refuse(config.privacy().has_dp(), "privacy.dp",
         "it needs each client's own number of steps, which would reveal its "
         "number of rows; use fed_avg");
}

void CheckQFedAvg(const v1::RunConfig& config, Complaints& complaints) {
  const StrategyConflict refuse{complaints, "aggregation.q_fed_avg"};
  refuse(config.privacy().has_dp(), "privacy.dp",
         "it needs each client's own loss, without noise; use uniform");
  if (!config.aggregation().q_fed_avg().has_lipschitz() &&
      !config.local().has_step_size()) {
    complaints.Missing("aggregation.q_fed_avg.lipschitz",
                       "without local.step_size, set it to 1 divided by the "
                       "clients' step size");
  }
}

void CheckMaxUpdateNorm(const v1::RunConfig& config, Complaints& complaints) {
  const StrategyConflict refuse{complaints, "aggregation.max_update_norm"};
  refuse(config.aggregation().has_scaffold(), "aggregation.scaffold",
         "it would not bound the control variates");
  refuse(config.privacy().has_secure_sum(), "privacy.secure_sum",
         "it reads each client's update, and the coordinator learns only their "
         "sum");
  refuse(config.local().has_newton(), "local.newton",
         "clients send derivatives instead of updates");
  refuse(config.evaluation().only(), "evaluation.only",
         "clients send no updates");
}

}  // namespace

std::string StrategyPath(const v1::Aggregation& aggregation) {
  return absl::StrCat("aggregation.",
                      v1::Aggregation::descriptor()
                          ->FindFieldByNumber(aggregation.strategy_case())
                          ->name());
}

int32_t MinUpdates(const v1::Aggregation& aggregation) {
  if (aggregation.has_bulyan()) return 4 * aggregation.bulyan().faulty() + 3;
  if (!aggregation.has_krum()) return 1;
  const v1::Krum& krum = aggregation.krum();
  return krum.faulty() + std::max(krum.faulty() + 3, krum.keep());
}

std::optional<int64_t> ToleratedFaults(const v1::Aggregation& aggregation,
                                       int64_t updates) {
  if (aggregation.has_krum()) return aggregation.krum().faulty();
  if (aggregation.has_bulyan()) return aggregation.bulyan().faulty();
  if (aggregation.has_median() || aggregation.has_geometric_median()) {
    return (updates - 1) / 2;
  }
  if (!aggregation.has_trimmed_mean()) return std::nullopt;
  return TrimmedAtEachEnd(aggregation.trimmed_mean().trim(), updates);
}

int64_t TrimmedAtEachEnd(double trim, int64_t updates) {
  // The margin makes 0.29 · 100 the 29 that it means.
  const double cut = std::floor(trim * static_cast<double>(updates) + 1e-9);
  return std::min(static_cast<int64_t>(cut), (updates - 1) / 2);
}

void CheckStrategyRules(const v1::RunConfig& config, Complaints& complaints) {
  if (config.has_gossip()) return;  // It refuses every aggregation.
  const v1::Aggregation& aggregation = config.aggregation();
  if (aggregation.has_krum() || aggregation.has_bulyan()) {
    CheckMinUpdates(config, complaints);
  }
  if (aggregation.has_fed_nova()) CheckFedNova(config, complaints);
  if (aggregation.has_q_fed_avg()) CheckQFedAvg(config, complaints);
  if (aggregation.has_max_update_norm()) CheckMaxUpdateNorm(config, complaints);
}

std::vector<std::string> StrategyWarnings(const v1::RunConfig& config) {
  const v1::Aggregation& aggregation = config.aggregation();
  const int64_t updates = PlanCohort(config).needed;
  if (ToleratedFaults(aggregation, updates) == 0) {
    const char* const remedy = MinUpdates(aggregation) > 1 ? "raise faulty"
                               : aggregation.has_trimmed_mean() && updates > 2
                                   ? "raise trim"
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
