#include "common/features/rules/fault_rules.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "common/config/model_options.h"
#include "common/features/run_gossip.h"
#include "common/topology/schedule.h"

namespace parley {
namespace {

void CheckFaults(const v1::RunConfig& config, Complaints& complaints) {
  const v1::Faults& faults = config.faults();
  if (faults.kind_case() == v1::Faults::KIND_NOT_SET) {
    return complaints.MissingKind("faults", *v1::Faults::descriptor());
  }
  const std::string path = absl::StrCat("faults.", KindOf(faults));
  if (!config.data().has_train()) {
    return complaints.Conflict(
        path,
        "needs data.train, because only simulated clients can be made faulty");
  }
  // An exported model's file tells whether it has classes.
  if (faults.has_flip_labels() && !config.model().has_exported() &&
      TargetKindOf(config.model()) == TargetKind::kReal) {
    complaints.Conflict(path, "needs a model that predicts classes");
  }
  const int32_t parts = config.data().partition().parts();
  if (parts > 0 && faults.clients() >= parts &&
      complaints.InRange("faults.clients")) {
    complaints.Conflict(
        "faults.clients",
        absl::StrCat("is ", faults.clients(),
                     ": must be < the number of partitions, which is ", parts));
  }
}

// A peer with no more than `faulty` neighbours would never mix.
void CheckNeighbourCounts(const v1::RunConfig& config, Complaints& complaints) {
  const int32_t faulty = config.gossip().clipped_gossip().faulty();
  const int32_t peers = config.data().partition().parts();
  if (peers < 1 || peers > kMostPeers) return;
  const auto schedule = Schedule::Create(
      GossipTopologyOf(config), {.seed = config.seed(), .peers = peers});
  // Other rules report these.
  if (!schedule.ok() || !(*schedule)->symmetric()) return;
  for (int64_t peer = 0; peer < peers; ++peer) {
    const auto neighbours =
        static_cast<int64_t>((*schedule)->Row(0, peer).in.size()) - 1;
    if (neighbours > faulty) continue;
    return complaints.Conflict(
        "gossip.clipped_gossip.faulty",
        absl::StrCat("is ", faulty,
                     ": must be < every peer's number of neighbours, but peer ",
                     peer, " has ", neighbours,
                     "; choose a denser topology, or set radius"));
  }
}

void CheckClippedGossip(const v1::RunConfig& config, Complaints& complaints) {
  const v1::ClippedGossip& clipped = config.gossip().clipped_gossip();
  if (clipped.has_radius() && clipped.has_faulty()) {
    complaints.Conflict("gossip.clipped_gossip.faulty",
                        "must not be set with radius, which it would choose");
  } else if (!clipped.has_radius() && complaints.empty()) {
    CheckNeighbourCounts(config, complaints);
  }
}

}  // namespace

void CheckFaultRules(const v1::RunConfig& config, Complaints& complaints) {
  if (config.gossip().has_clipped_gossip()) {
    CheckClippedGossip(config, complaints);
  }
  if (config.has_faults()) CheckFaults(config, complaints);
}

absl::Status CheckHasNoFaults(const v1::RunConfig& config) {
  if (!config.has_faults()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      "the run file sets faults, which only simulated clients play; use parley "
      "simulate, or remove faults");
}

}  // namespace parley
