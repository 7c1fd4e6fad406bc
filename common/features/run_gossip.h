// The gossip of a run: its algorithm and graph, and the rules.
#ifndef PARLEY_COMMON_FEATURES_RUN_GOSSIP_H_
#define PARLEY_COMMON_FEATURES_RUN_GOSSIP_H_

#include "common/config/complaints.h"
#include "common/features/gossip_algorithm.h"
#include "common/topology/topology.h"
#include "parley/v1/run.pb.h"

namespace parley {

// With defaults filled in, and lazy where the algorithm wants it.
TopologyOptions GossipTopologyOf(const v1::RunConfig& config);

// The most that mixing leaves of ‖x − x̄‖ in `round`, from 1, where W leaves
// `rho`: with adaptive consensus 1 − γ + γ·rho.
double ContractionInRound(const v1::RunConfig& config, int64_t round,
                          double rho);

// A part of CheckRules (rules.h). What there is no use for with gossip is
// refused, but for a few fields that are without effect:
// tests/unit/config/gossip_fields_test.cc has them all.
void CheckGossipRules(const v1::RunConfig& config, Complaints& complaints);

// Whether the algorithm makes more of a peer's change than to add and to mix
// it: a running variance could end below 0.
bool StepsBuffers(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RUN_GOSSIP_H_
