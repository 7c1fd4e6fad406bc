#include "common/config/training_defaults.h"

#include <algorithm>

#include "common/config/default_macros.h"
#include "common/config/goals.h"
#include "common/config/local_options.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"

namespace parley {
namespace {

// Above this, a complete graph costs too much traffic and memory.
constexpr int kMaxPeersOfCompleteGraph = 16;
// It is the same, so that `gossip {}` gives the scores of a federated run.
constexpr int kMaxSitesWithDrift = kMaxPeersOfCompleteGraph;

// Returns whether the clients' steps may depend on their rows, and so make
// their changes differ in size. A trainer without `local` may take any steps.
bool StepsCanDiffer(const v1::RunConfig& config) {
  const v1::LocalAlgorithm& local = config.local();
  const bool is_open =
      local.has_sgd() ? !local.sgd().has_steps() : !config.has_local();
  return is_open && !DividesStepSize(local.step_size()) && !config.has_loop() &&
         !config.privacy().has_dp();
}

bool MayEvenOutSteps(const v1::RunConfig& config) {
  // With overlap, a client begins a round before it gets that round's task.
  return StepsCanDiffer(config) && !config.local().sgd().has_epochs() &&
         !config.wire().overlap();
}

// With equal steps, `pooled` is the plain mean. But it also tells the clients
// of a user's model to make up for its class weights and BatchNorm layers.
bool MayNeedOtherCorrections(const v1::RunConfig& config) {
  const v1::LocalAlgorithm& local = config.local();
  const bool is_users =
      config.model().has_custom() || config.model().has_exported();
  return is_users && (local.has_gd() || local.sgd().has_steps()) &&
         !local.has_lbfgs() && !local.step_size().has_loss_normalised() &&
         !config.has_loop() && !config.privacy().has_dp();
}

// The first round must show all sites' counts, and the second must get them.
void PoolClasses(v1::RunConfig* config) {
  if (config->local().class_weight() == v1::LocalAlgorithm::BALANCED &&
      !config->data().has_train() && !config->privacy().has_dp() &&
      !config->wire().overlap() && !SamplesClients(*config)) {
    DEFAULT(config->mutable_local(), pooled_classes, true);
  }
}

void OverrideForCoordinator(v1::RunConfig* config) {
  PoolClasses(config);
  v1::Aggregation* const aggregation = config->mutable_aggregation();
  const bool is_open =
      aggregation->strategy_case() == v1::Aggregation::STRATEGY_NOT_SET;
  if (is_open &&
      (StepsCanDiffer(*config) || MayNeedOtherCorrections(*config)) &&
      !config->diagnostics().has_direction_gap()) {
    aggregation->mutable_pooled();
  }
  const bool by_rows = is_open || aggregation->has_pooled() ||
                       aggregation->has_fed_avg() ||
                       aggregation->has_scaffold();
  if ((by_rows || aggregation->has_fed_buff()) && MayEvenOutSteps(*config)) {
    DEFAULT(config, equal_steps, true);
  }
  const bool averages = by_rows || aggregation->has_uniform() ||
                        aggregation->has_fed_nova() ||
                        aggregation->has_q_fed_avg();
  // Near a separating model, one honest site may have all the remaining loss.
  const bool studies_margin = config->diagnostics().has_direction_gap() ||
                              config->local().step_size().has_loss_normalised();
  // A fleet's secure sum could not go on with the devices that remain.
  const bool is_bound = ChecksIn(*config) && config->privacy().has_secure_sum();
  if (averages && !studies_margin && !is_bound && !config->privacy().has_dp() &&
      !config->has_faults() && !aggregation->has_max_update_norm()) {
    DEFAULT(aggregation, leave_out_outliers, true);
  }
}

bool HasEqualParts(const v1::Data& data) {
  const v1::Partition& partition = data.partition();
  return data.has_train() &&
         (partition.kind_case() == v1::Partition::KIND_NOT_SET ||
          partition.has_iid() || partition.has_consecutive() ||
          partition.has_shards());
}

// The default graph is directed and changes in every round, which only d_sgd
// and push_sum can use.
void ChooseGraph(int peers, v1::Gossip* gossip) {
  if (gossip->has_exact_average() ||
      gossip->topology().kind_case() != v1::Topology::KIND_NOT_SET) {
    return;
  }
  const bool takes_any =
      gossip->algorithm_case() == v1::Gossip::ALGORITHM_NOT_SET ||
      gossip->has_d_sgd() || gossip->has_push_sum();
  if (takes_any) {
    if (gossip->has_outer())
      gossip->mutable_topology()->mutable_random_matching();
  } else if (peers > kMaxPeersOfCompleteGraph) {
    gossip->mutable_topology()->mutable_torus();
  } else {
    gossip->mutable_topology()->mutable_complete();
  }
}

// With sites that differ, a sparse graph needs more rounds than a federated run
// and ends further from the pooled model. An exact average has neither fault,
// and each peer sends less than two models for it.
bool ShouldAverageExactly(const v1::RunConfig& config) {
  const v1::Gossip& gossip = config.gossip();
  const bool is_open =
      gossip.algorithm_case() == v1::Gossip::ALGORITHM_NOT_SET &&
      gossip.topology().kind_case() == v1::Topology::KIND_NOT_SET &&
      !gossip.has_outer() && gossip.average_every() == 0;
  const bool needs_several_models = gossip.keep_ensemble() ||
                                    config.has_diagnostics() ||
                                    config.start().random().per_peer();
  // A run without a cohort may have no coordinator, and could then never
  // average without a peer that has died.
  const int peers = config.cohort().min();
  const bool has_small_cohort = peers > 0 &&
                                peers <= kMaxPeersOfCompleteGraph &&
                                peers == config.data().partition().parts();
  return is_open && !needs_several_models && has_small_cohort &&
         NeedsItsSites(config) && !config.privacy().has_dp() &&
         gossip.weights() != v1::Gossip::EQUAL;
}

// One step of size 1 makes a client's update its negative gradient.
void OverrideForLbfgs(v1::RunConfig* config) {
  v1::LocalAlgorithm* const local = config->mutable_local();
  if (local->kind_case() == v1::LocalAlgorithm::KIND_NOT_SET)
    local->mutable_gd();
  DEFAULT(local->mutable_step_size(), initial, 1);
  DEFAULT_ENUM(config, precision, v1::FLOAT64);
  if (config->evaluation().only()) return;
  DEFAULT(config->mutable_stop(), rounds, 2000);
  if (!config->stop().has_patience() && !ChoosesBest(*config) &&
      GoalsOf(config->stop()).empty()) {
    DEFAULT(config->mutable_evaluation(), every, 0);
  }
  DefaultToZeros(config->mutable_start());
  if (!config->has_gossip()) return;
  v1::Gossip* const gossip = config->mutable_gossip();
  DEFAULT_ENUM(gossip, weights, v1::Gossip::ROWS);
  if (gossip->algorithm_case() == v1::Gossip::ALGORITHM_NOT_SET &&
      gossip->topology().kind_case() == v1::Topology::KIND_NOT_SET) {
    gossip->mutable_exact_average();
    gossip->clear_topology();
  }
}

void OverrideForGossip(v1::RunConfig* config) {
  const bool has_own_data = !config->data().has_train();
  if (config->cohort().min() > 0 && (has_own_data || config->has_loop())) {
    DEFAULT(config->mutable_data()->mutable_partition(), parts,
            config->cohort().min());
  }
  v1::Gossip* const gossip = config->mutable_gossip();
  if (ShouldAverageExactly(*config)) {
    gossip->mutable_exact_average();
    gossip->clear_topology();
  }
  ChooseGraph(config->data().partition().parts(), gossip);
  if (gossip->has_clipped_gossip()) return;
  DEFAULT(gossip, send_result, true);
  if (!config->privacy().has_dp() && !config->has_loop() &&
      !HasEqualParts(config->data())) {
    DEFAULT_ENUM(gossip, weights, v1::Gossip::ROWS);
  }
  if (gossip->weights() == v1::Gossip::ROWS) {
    DEFAULT(config, equal_steps, MayEvenOutSteps(*config));
    if (!config->has_faults()) DEFAULT(gossip, leave_out_outliers, true);
    PoolClasses(config);
  }
}

}  // namespace

// For a model of one's own, can_share in python/parley/_moments.py decides.
bool CanShareMoments(const v1::RunConfig& config) {
  if (config.local().keep_optimizer_state() || config.has_personal() ||
      config.has_loop() || config.has_diagnostics() ||
      config.privacy().has_dp() || config.wire().has_compress() ||
      config.wire().overlap()) {
    return false;
  }
  if (config.has_gossip()) {
    const v1::Gossip& gossip = config.gossip();
    const bool averages =
        gossip.algorithm_case() == v1::Gossip::ALGORITHM_NOT_SET ||
        gossip.has_d_sgd() || gossip.has_push_sum() ||
        gossip.has_exact_average();
    return averages && gossip.d_sgd().momentum() == 0 && !gossip.has_outer() &&
           !gossip.keep_ensemble();
  }
  const v1::Aggregation& aggregation = config.aggregation();
  const bool averages =
      aggregation.strategy_case() == v1::Aggregation::STRATEGY_NOT_SET ||
      aggregation.has_pooled() || aggregation.has_fed_avg() ||
      aggregation.has_uniform();
  return averages && !aggregation.has_max_update_norm();
}

bool CanCorrectDrift(const v1::RunConfig& config) {
  const v1::Wire& wire = config.wire();
  const bool is_exact = !wire.has_compress() &&
                        wire.up() != v1::ENCODING_BFLOAT16 &&
                        wire.down() != v1::ENCODING_BFLOAT16;
  if (!config.equal_steps() || !is_exact || config.data().has_train() ||
      config.has_personal() || config.has_faults() ||
      config.has_diagnostics()) {
    return false;
  }
  if (config.has_gossip()) {
    return config.gossip().has_exact_average() && !config.gossip().has_outer();
  }
  const v1::Aggregation& aggregation = config.aggregation();
  const bool is_plain =
      aggregation.has_plain()
          ? !aggregation.plain().has_step_size() ||
                aggregation.plain().step_size() == 1
          : aggregation.optimizer_case() == v1::Aggregation::OPTIMIZER_NOT_SET;
  return aggregation.has_pooled() && is_plain && !aggregation.has_schedule() &&
         !aggregation.has_max_update_norm() && !SamplesClients(config);
}

void OverrideForTraining(v1::RunConfig* config) {
  if (config->local().has_lbfgs()) OverrideForLbfgs(config);
  const Workload& workload = WorkloadOf(*config);
  if (config->has_gossip()) {
    OverrideForGossip(config);
  } else if (workload.answers == Workload::Answers::kUpdates &&
             workload.has_model && !config->evaluation().only()) {
    OverrideForCoordinator(config);
  } else {
    return;
  }
  // Many clients would need much memory.
  const int sites = config->cohort().min();
  if (CanCorrectDrift(*config) && NeedsItsSites(*config) && sites >= 2 &&
      sites <= kMaxSitesWithDrift) {
    DEFAULT(config, correct_drift, true);
  }
  if (config->local().has_adam_w() && CanShareMoments(*config)) {
    DEFAULT(config->mutable_local()->mutable_adam_w(), share_moments, true);
  }
}

void DeriveBestRound(v1::RunConfig* config) {
  const v1::Evaluation& evaluation = config->evaluation();
  // With privacy.dp, the held-out rows' results are noised.
  if (evaluation.test_set() && evaluation.held_out() && !evaluation.only() &&
      config->data().held_out() > 0 && !ChecksIn(*config) &&
      !config->privacy().has_dp()) {
    DEFAULT(config->mutable_checkpoints(), best_by_held_out, true);
  }
}

// CHOCO diverges if peers move too far towards copies that lag behind. A copy
// catches up more slowly if the values that are sent are random ones.
void DeriveConsensusStep(v1::Choco* choco) {
  constexpr double kSafeRatio = 12.5;
  double step = 1;
  if (choco->compress().ratio() > 0)
    step = kSafeRatio / choco->compress().ratio();
  if (choco->top().share() > 0) step = kSafeRatio * choco->top().share();
  if (choco->random().share() > 0) step = choco->random().share();
  DEFAULT(choco, consensus_step, std::min(1.0, step));
}

}  // namespace parley
