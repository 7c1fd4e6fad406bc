#include "tests/unit/gossip/fault_modes.h"

#include <string>
#include <utility>

namespace parley {

const FaultMode& ChocoMode() {
  static const auto& mode = *new FaultMode{"choco",
                                           "ring",
                                           {.kind = "choco",
                                            .compressor = "top",
                                            .share = 0.5,
                                            .consensus_step = 0.5}};
  return mode;
}

const std::vector<FaultMode>& AllModes() {
  static const auto& modes = *new std::vector<FaultMode>{
      {"ring", "ring", {}},
      {"star", "star", {.combine = true}},
      {"push_sum_on_ring", "ring", {.kind = "push_sum"}},
      {"one_peer", "one_peer_exponential", {}},
      {"static_exponential", "static_exponential", {.kind = "push_sum"}},
      {"matching", "random_matching", {}},
      {"tracking", "ring", {.kind = "gradient_tracking"}},
      {"d2", "ring", {.kind = "d2"}},
      {"decent_lam", "ring", {.kind = "decent_lam", .momentum = 0.8}},
      {"averages", "ring", {}, 2},
      {"averages_by_ring", "ring", {}, 2, DType::kFloat64, /*ring_only=*/2},
      {"pairs_on_ring", "ring", {.kind = "ad_psgd"}},
      {"pairs_on_star", "star", {.kind = "ad_psgd"}},
      {"pairs_of_all", "complete", {.kind = "ad_psgd"}},
      ChocoMode(),
  };
  return modes;
}

GossipWorldOptions OptionsOf(const FaultMode& mode, Executor* pool,
                             int64_t peers, int64_t rounds, PeerFaults* faults,
                             PeerDelta delta) {
  TopologyOptions topology = Kind(mode.topology);
  topology.lazy = TraitsOf(mode.algorithm).lazy;
  GossipWorldOptions options = BenchOptions(
      pool, MakeSchedule(topology, peers), rounds, kElements, std::move(delta));
  options.start = [dtype = mode.dtype](int peer) {
    return ToParameters(RandomVector(7, peer, kElements), dtype);
  };
  options.algorithm = mode.algorithm;
  options.average_every = mode.average_every;
  options.ring_only = [old = mode.ring_only](int peer) { return peer == old; };
  options.faults = faults;
  return options;
}

bool IsAudited(const AlgorithmOptions& algorithm) {
  const absl::string_view kind = algorithm.kind;
  return kind != "gradient_tracking" && kind != "d2" && kind != "decent_lam" &&
         !algorithm.outer;
}

}  // namespace parley
