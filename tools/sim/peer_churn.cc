#include "tools/sim/peer_churn.h"

#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/features/run_gossip.h"

namespace parley {

PeerChurn::PeerChurn(const v1::RunConfig* config, int peers,
                     double availability)
    : config_(*config) {
  for (int peer = 0; peer < peers; ++peer) {
    windows_.emplace_back(config_.seed(), peer, availability);
    members_.push_back(peer);
  }
}

absl::Status PeerChurn::Check() const {
  const AlgorithmTraits traits = TraitsOf(AlgorithmOptionsOf(config_));
  if (traits.pairs || traits.robust) {
    return absl::InvalidArgumentError(
        absl::StrCat("--availability cannot be used with ",
                     traits.pairs ? "ad_psgd, whose peer list cannot change"
                                  : "clipped_gossip, whose result is the model "
                                    "of the first peer, which may be away",
                     "; use --dropout"));
  }
  const int peers = static_cast<int>(windows_.size());
  const v1::PeerSettings settings = PeerSettingsOf(config_, peers);
  if (settings.evaluates_average() && config_.evaluation().every() != 1) {
    return absl::InvalidArgumentError(
        "--availability requires evaluation.every: 1 if the peers evaluate "
        "their average, because they then do so whenever the peer list may "
        "change");
  }
  if (settings.minimum_peers() >= peers) return absl::OkStatus();
  return GraphOf(peers - 1).status();
}

void PeerChurn::AfterRound(int64_t round, GossipWorld* world,
                           std::function<void()> resume) {
  const int peers = static_cast<int>(windows_.size());
  const int minimum = MinimumPeers(config_, peers);
  // The windows repeat daily, and only their openings can end a pause.
  const absl::Time now = world->world().Now();
  std::set<absl::Time> times = {now};
  for (const DailyWindow& window : windows_) {
    const absl::Time opens = window.NextAvailable(now);
    times.insert(
        opens > now ? opens : window.NextAvailable(window.AvailableUntil(now)));
  }
  for (const absl::Time time : times) {
    std::vector<int> next;
    bool has_model = false;
    for (int peer = 0; peer < peers; ++peer) {
      if (windows_[peer].NextAvailable(time) > time) continue;
      next.push_back(peer);
      has_model |=
          !world->killed(peer) && world->node(peer).state().omega() > 0;
    }
    if (std::ssize(next) < minimum || !has_model) continue;
    world->world().RunAt(time, [=, this] {
      const absl::Status status = Change(next, round + 1, world);
      status.ok() ? resume() : world->Fail(status);
    });
    return;
  }
  world->Fail(absl::FailedPreconditionError(absl::StrCat(
      "the run cannot continue after round ", round, ", because ", minimum,
      " peers are never available together; raise --availability or lower "
      "cohort.min_to_continue")));
}

absl::StatusOr<std::shared_ptr<const Schedule>> PeerChurn::GraphOf(
    int64_t peers) const {
  auto graph = Schedule::Create(
      GossipTopologyOf(config_),
      {.seed = config_.seed(), .epoch = epoch_, .peers = peers});
  if (graph.ok()) return std::shared_ptr<const Schedule>(*std::move(graph));
  return absl::InvalidArgumentError(
      absl::StrCat("--availability requires a gossip.topology that also fits ",
                   peers, " peers: ", graph.status().message()));
}

absl::Status PeerChurn::Change(std::vector<int> next, int64_t round,
                               GossipWorld* world) {
  if (next == members_) return absl::OkStatus();
  ++epoch_;
  PARLEY_ASSIGN_OR_RETURN(auto graph, GraphOf(std::ssize(next)));
  for (const int peer : next) {
    if (world->killed(peer)) world->Forget(peer);
  }
  for (const int peer : members_) {
    if (!absl::c_binary_search(next, peer)) world->Kill(peer);
  }
  members_ = std::move(next);
  return world->ChangeMembership(members_, epoch_, round, std::move(graph));
}

}  // namespace parley
