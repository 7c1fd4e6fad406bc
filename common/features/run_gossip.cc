#include "common/features/run_gossip.h"

#include <algorithm>
#include <cmath>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/config/local_options.h"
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
        absl::StrCat("is ", topology.directed ? "directed " : "", topology.kind,
                     ": must be undirected with ", algorithm.kind,
                     " (for example, an undirected ring)"));
  } else if (traits.fixed && ChangesByRound(topology)) {
    complaints.Conflict("gossip.topology",
                        absl::StrCat("is ", topology.kind,
                                     ": must be the same in all rounds with ",
                                     algorithm.kind, " (for example, ring)"));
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

}  // namespace

TopologyOptions GossipTopologyOf(const v1::RunConfig& config) {
  TopologyOptions topology = TopologyOptionsOf(config.gossip().topology());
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

void CheckGossipRules(const v1::RunConfig& config, Complaints& complaints) {
  if (!config.has_gossip()) return;
  const v1::Gossip& gossip = config.gossip();
  CheckAlgorithm(gossip, AlgorithmOptionsOf(config), complaints);
  CheckAdaptiveConsensus(config, complaints);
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
