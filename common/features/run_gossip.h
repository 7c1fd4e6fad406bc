// The gossip of a run: its algorithm and graph, and the rules.
#ifndef PARLEY_COMMON_FEATURES_RUN_GOSSIP_H_
#define PARLEY_COMMON_FEATURES_RUN_GOSSIP_H_

#include "absl/status/status.h"
#include "common/config/complaints.h"
#include "common/features/gossip_algorithm.h"
#include "common/topology/schedule.h"
#include "common/topology/topology.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// With defaults filled in, and lazy where the algorithm wants it.
TopologyOptions GossipTopologyOf(const v1::RunConfig& config);

ScheduleKey ScheduleKeyOf(uint64_t seed, const v1::Membership& membership);

// Clears the settings of `gossip` that leave the training as it is.
void ClearNeutralGossipSettings(v1::RunConfig& config);

// The most that mixing leaves of ‖x − x̄‖ in `round`, from 1, where W leaves
// `rho`: with adaptive consensus 1 − γ + γ·rho.
double ContractionInRound(const v1::RunConfig& config, int64_t round,
                          double rho);

// A part of CheckRules (rules.h): the rules on the values of `gossip`.
void CheckGossipRules(const v1::RunConfig& config, Complaints& complaints);

// Returns the number of peers below which a run of `peers` peers pauses.
int MinimumPeers(const v1::RunConfig& config, int peers);

// Returns InvalidArgument if a coordinator cannot know how many peers to await.
absl::Status CheckHasPeers(const v1::RunConfig& config);

// Adds the cause to `misfit`, the error of a run that is invalid only because
// it takes more sites than it asked for.
absl::Status TakesAllSitesError(const absl::Status& misfit, int32_t sites);

// Returns whether the run has stop.patience or keeps its best round.
bool RanksRounds(const v1::RunConfig& config);

// Returns what the run asks of `peers` peers.
v1::PeerSettings PeerSettingsOf(const v1::RunConfig& config, int peers);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RUN_GOSSIP_H_
