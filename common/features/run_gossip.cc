#include "common/features/run_gossip.h"

#include <algorithm>
#include <cmath>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/config/goals.h"
#include "common/config/local_options.h"
#include "common/config/run_queries.h"
#include "common/features/run_topology.h"

namespace parley {
namespace {

void CheckAlgorithm(const v1::Gossip& gossip, const AlgorithmOptions& algorithm,
                    Complaints& complaints) {
  const AlgorithmTraits traits = TraitsOf(algorithm);
  if (traits.averages && gossip.has_topology()) {
    complaints.Conflict("gossip.topology",
                        absl::StrCat("must not be set with ", algorithm.kind,
                                     ", which always averages all peers"));
  }
  if (gossip.choco().compress().direction() !=
      v1::Compress::DIRECTION_UNSPECIFIED) {
    complaints.Conflict(
        "gossip.choco.compress.direction",
        "must not be set, because peers compress in both directions");
  }
  if (traits.averages) return;
  const TopologyOptions topology = TopologyOptionsOf(gossip.topology());
  if (traits.symmetric && IsDirected(topology)) {
    complaints.Conflict(
        "gossip.topology",
        absl::StrCat(
            "is ", topology.directed ? "directed " : "", topology.kind,
            ": must be undirected with ",
            algorithm.outer ? "gossip.outer" : algorithm.kind,
            " (for example, ",
            algorithm.outer ? "random_matching)" : "an undirected ring)"));
  } else if (traits.fixed && ChangesByRound(topology)) {
    complaints.Conflict("gossip.topology",
                        absl::StrCat("is ", topology.kind,
                                     ": must be the same in all rounds with ",
                                     algorithm.kind, " (for example, ring)"));
  }
}

void CheckOuterStep(const v1::Gossip& gossip, Complaints& complaints) {
  if (!gossip.has_outer()) return;
  if (gossip.d_sgd().order() == v1::DSgd::ADAPT_WHILE_COMMUNICATING) {
    complaints.Conflict("gossip.d_sgd.order",
                        "must be ADAPT_THEN_COMBINE with gossip.outer, which "
                        "steps towards the mean of the trained models");
  }
  if (gossip.d_sgd().momentum() != 0) {
    complaints.Conflict("gossip.d_sgd.momentum",
                        "must not be set with gossip.outer, which has its own "
                        "momentum; use gossip.outer.momentum");
  }
  // See "Stability" in client/gossip/README.md.
  const v1::ServerMomentum& outer = gossip.outer();
  const double limit = 2 * (1 + outer.momentum()) /
                       (outer.nesterov() ? 1 + 2 * outer.momentum() : 1);
  if (outer.step_size() >= limit &&
      complaints.InRange("gossip.outer.step_size") &&
      complaints.InRange("gossip.outer.momentum")) {
    complaints.Conflict(
        "gossip.outer.step_size",
        absl::StrCat("is ", outer.step_size(), ": must be below ", limit,
                     " with this momentum, or differences between the peers' "
                     "models grow in every round"));
  }
}

// γ of DSgd.adaptive_consensus in `round`, from 1.
double ConsensusStepOf(const v1::StepSize& step_size, double power,
                       int64_t round) {
  constexpr double kLeast = 1e-12;  // a weight of 0 would be no edge
  const int64_t peak = step_size.warmup_rounds() + 1;
  if (round <= peak) return 1;
  const double share =
      StepSizeOf(step_size, round, 1) / StepSizeOf(step_size, peak, 1);
  return std::max(kLeast, std::pow(share, power));
}

void CheckAdaptiveConsensus(const v1::RunConfig& config,
                            Complaints& complaints) {
  const v1::StepSize& step_size = config.local().step_size();
  if (config.gossip().d_sgd().has_adaptive_consensus() &&
      !step_size.has_step_decay() && !step_size.has_over_rounds()) {
    complaints.Conflict(
        "gossip.d_sgd.adaptive_consensus",
        "needs a decaying local.step_size: step_decay or over_rounds");
  }
}

bool Evaluates(const v1::RunConfig& config) {
  return config.evaluation().test_set() || config.evaluation().held_out();
}

void CheckEvaluatedAverage(const v1::RunConfig& config,
                           Complaints& complaints) {
  if (!config.gossip().has_evaluate_average()) return;
  if (config.gossip().evaluate_average() && !Evaluates(config)) {
    complaints.Conflict("gossip.evaluate_average",
                        "needs an evaluation: set data.test or data.held_out");
  } else if (!config.gossip().evaluate_average() && RanksRounds(config)) {
    complaints.Conflict("gossip.evaluate_average",
                        "must not be false with stop.patience or a best round, "
                        "which judge the peers' average");
  }
}

void CheckMinimum(const v1::RunConfig& config, Complaints& complaints) {
  const int peers = config.data().partition().parts();
  for (const auto& [path, value] :
       {std::pair("cohort.min", config.cohort().min()),
        std::pair("cohort.min_to_continue",
                  config.cohort().min_to_continue())}) {
    if (peers == 0 || value <= peers || !complaints.InRange(path)) continue;
    complaints.Conflict(
        path, absl::StrCat("is ", value, ": must be <= the number of peers (",
                           peers, ")"));
  }
}

}  // namespace

TopologyOptions GossipTopologyOf(const v1::RunConfig& config) {
  TopologyOptions topology = TopologyOptionsOf(config.gossip().topology());
  // On the default graph, which is directed, a peer would join with a weight of
  // 0 instead of copying the model and the momentum.
  if (config.gossip().has_outer() && config.gossip().has_exact_average()) {
    topology.kind = "ring";
  }
  topology.lazy = TraitsOf(AlgorithmOptionsOf(config)).lazy;
  if (const v1::DSgd& d_sgd = config.gossip().d_sgd();
      d_sgd.has_adaptive_consensus()) {
    topology.consensus_step =
        [step_size = config.local().step_size(),
         power = d_sgd.adaptive_consensus().power()](int64_t round) {
          return ConsensusStepOf(step_size, power, round + 1);
        };
  }
  return topology;
}

double ContractionInRound(const v1::RunConfig& config, int64_t round,
                          double rho) {
  const v1::DSgd& d_sgd = config.gossip().d_sgd();
  if (!d_sgd.has_adaptive_consensus()) return rho;
  const double step = ConsensusStepOf(
      config.local().step_size(), d_sgd.adaptive_consensus().power(), round);
  return 1 - step + step * rho;
}

int MinimumPeers(const v1::RunConfig& config, int peers) {
  const v1::Cohort& cohort = config.cohort();
  if (cohort.has_min_to_continue()) return cohort.min_to_continue();
  // For loops, as in a federated run, only a minimum below all peers is a
  // floor.
  const bool is_floor =
      cohort.has_min() && (!config.has_loop() || cohort.min() < peers);
  if (is_floor) return cohort.min();
  return NeedsItsSites(config) ? peers : (peers + 1) / 2;
}

absl::Status CheckHasPeers(const v1::RunConfig& config) {
  if (!config.has_gossip() || config.data().has_train() ||
      config.data().partition().parts() > 0) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      "the number of gossip peers is unknown: if they bring their own data, "
      "set cohort.min or data.partition.parts");
}

absl::Status TakesAllSitesError(const absl::Status& misfit, int32_t sites) {
  return absl::InvalidArgumentError(absl::StrCat(
      misfit.message(), "\nA gossip run takes all ", sites,
      " connected sites; list those that it should take in cohort.clients."));
}

bool RanksRounds(const v1::RunConfig& config) {
  return ChoosesBest(config) || config.stop().has_patience();
}

ScheduleKey ScheduleKeyOf(uint64_t seed, const v1::Membership& membership) {
  return {.seed = seed,
          .epoch = membership.has_graph_epoch() ? membership.graph_epoch()
                                                : membership.epoch(),
          .peers = membership.member_size()};
}

void ClearNeutralGossipSettings(v1::RunConfig& config) {
  if (!config.has_gossip()) return;
  config.mutable_gossip()->clear_send_result();
  config.mutable_gossip()->clear_direct_only();
  config.mutable_gossip()->clear_evaluate_average();
}

v1::PeerSettings PeerSettingsOf(const v1::RunConfig& config, int peers) {
  v1::PeerSettings settings;
  if (config.checkpoints().has_every()) {
    settings.set_checkpoint_every(config.checkpoints().every());
  }
  settings.set_minimum_peers(MinimumPeers(config, peers));
  if (!Evaluates(config)) return settings;
  const v1::Gossip& gossip = config.gossip();
  const bool judges = RanksRounds(config) || !GoalsOf(config.stop()).empty();
  settings.set_awaits_verdicts(judges);
  settings.set_evaluates_average(gossip.has_evaluate_average()
                                     ? gossip.evaluate_average()
                                     : judges && !gossip.has_clipped_gossip());
  settings.set_keeps_best(ChoosesBest(config));
  return settings;
}

void CheckGossipRules(const v1::RunConfig& config, Complaints& complaints) {
  if (!config.has_gossip()) return;
  const v1::Gossip& gossip = config.gossip();
  CheckAlgorithm(gossip, AlgorithmOptionsOf(config), complaints);
  CheckAdaptiveConsensus(config, complaints);
  CheckOuterStep(gossip, complaints);
  CheckEvaluatedAverage(config, complaints);
  CheckMinimum(config, complaints);
  if (const int32_t peers = config.data().partition().parts();
      peers > config.limits().clients() &&
      complaints.InRange("limits.clients") &&
      complaints.InRange("data.partition.parts")) {
    complaints.Conflict(
        "limits.clients",
        absl::StrCat("is ", config.limits().clients(),
                     ": must be >= the number of peers (", peers, ")"));
  }
  for (const v1::TensorSpec& tensor :
       config.model().custom().spec().tensors()) {
    if (tensor.merge() != v1::LOCAL) continue;
    complaints.Conflict(
        "model.custom.spec",
        absl::StrCat("has the tensor ", tensor.name(),
                     " with merge: LOCAL, but gossip averages all tensors"));
    break;
  }
}

}  // namespace parley
