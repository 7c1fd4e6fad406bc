#include "server/rendezvous/resume_planner.h"

#include <algorithm>
#include <deque>
#include <functional>
#include <tuple>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/wire/peer_checkpoint.h"
#include "server/rendezvous/epoch_keeper.h"

namespace parley {
namespace {

using CutId = std::pair<int64_t, int64_t>;  // The round and the epoch.

CutId IdOf(const v1::PeerCheckpoint& cut) { return {cut.round(), cut.epoch()}; }

const v1::PeerCheckpoint* FindCheckpoint(const PeerEntry& entry, CutId id) {
  for (const v1::PeerCheckpoint& held : entry.status.checkpoint()) {
    if (IdOf(held) == id) return &held;
  }
  return nullptr;
}

// Returns the peers that hold each cut.
std::map<CutId, std::vector<const PeerEntry*>> HoldersOfCuts(
    const std::vector<const PeerEntry*>& present) {
  std::map<CutId, std::vector<const PeerEntry*>> holders;
  for (const PeerEntry* entry : present) {
    for (const v1::PeerCheckpoint& held : entry->status.checkpoint()) {
      auto& of_cut = holders[IdOf(held)];
      if (of_cut.empty() || of_cut.back() != entry) of_cut.push_back(entry);
    }
  }
  return holders;
}

// One of the first peers that has no checkpoint yet can still start over. It
// must have said so itself, because starting over deletes all later
// checkpoints.
std::optional<v1::PeerCheckpoint> InitialCut(const PeerTable& peers,
                                             const PeerEntry& entry) {
  const int index = peers.IndexOf(entry.name);
  if (peers.epoch() > 0 || index < 0 || !entry.keeps_checkpoints() ||
      entry.has_checkpoints() || entry.status_is_recorded) {
    return std::nullopt;
  }
  return CheckpointHead(0, 0, 0, *peers.NamesIn(0), index);
}

// Those that hold the cut come first, in their order in it.
ResumePlanner::Plan MakePlan(const std::vector<const PeerEntry*>& entries,
                             const v1::PeerCheckpoint& cut) {
  ResumePlanner::Plan plan = {.members = {}, .cut = cut};
  for (const PeerEntry* entry : entries) {
    PeerEntry& member = plan.members.emplace_back(*entry);
    member.resumes_from.reset();
    if (const auto* held = FindCheckpoint(*entry, IdOf(cut)))
      member.resumes_from = *held;
  }
  const auto place = [](const PeerEntry& e) {
    return std::tuple(!e.resumes_from,
                      e.resumes_from ? e.resumes_from->index() : 0, e.name);
  };
  absl::c_sort(plan.members, [&](const PeerEntry& a, const PeerEntry& b) {
    return place(a) < place(b);
  });
  return plan;
}

// Each peer resumes from its newest checkpoint, and the run from the earliest
// of these.
std::optional<ResumePlanner::Plan> PlanOwnCheckpoints(
    const std::vector<const PeerEntry*>& entries) {
  ResumePlanner::Plan plan = {.members = {}, .cut = {}, .exact = true};
  for (const PeerEntry* entry : entries) {
    if (!entry->has_checkpoints() || (entry->done && entry->done->averaged()))
      return std::nullopt;
    const v1::PeerCheckpoint& newest = *entry->status.checkpoint().rbegin();
    if (plan.members.empty() || newest.round() < plan.cut.round())
      plan.cut = newest;
    plan.members.emplace_back(*entry).resumes_from = newest;
  }
  return plan;
}

}  // namespace

absl::Duration ReturnTime(const v1::RunConfig& config) {
  return std::min(absl::Minutes(1),
                  4 * absl::Seconds(config.gossip().edge_seconds()));
}

std::optional<ResumePlanner::Plan> ResumePlanner::Decide(int minimum,
                                                         absl::Time now) {
  wake_at_ = absl::InfiniteFuture();
  obstacle_.clear();
  const absl::Time enough_since =
      std::exchange(enough_since_, absl::InfiniteFuture());
  // Under ad_psgd, each peer resumes by itself.
  if (config_.gossip().has_ad_psgd()) return std::nullopt;
  if (std::optional<Plan> plan = DecideOnSpoiled(now)) return plan;
  // Peers that are done go back only for one that lacks the result.
  const bool ending = peers_.done() > 0;
  if ((ending && peers_.lost() == 0) ||
      (peers_.waiting().empty() && (ending || peers_.AnyHasModel()))) {
    return std::nullopt;
  }
  Present present;
  for (const auto* entries : {&peers_.waiting(), &peers_.entries()}) {
    for (const PeerEntry& entry : *entries) {
      const bool replaced =
          entries == &peers_.entries() && peers_.Waits(entry.name);
      if (entry.connected && !entry.lost && !replaced)
        present.push_back(&entry);
    }
  }
  std::deque<PeerEntry> at_start;
  for (const PeerEntry*& entry : present) {
    if (const auto cut = InitialCut(peers_, *entry)) {
      *at_start.emplace_back(*entry).status.add_checkpoint() = *cut;
      entry = &at_start.back();
    }
  }
  // A stop may have gone on with too few peers. Their rounds are repeated.
  if (auto plan = FindWholeCut(present, ending ? 0 : minimum);
      plan && AllowsRollback(*plan)) {
    return plan;
  }

  const int count = static_cast<int>(present.size());
  if (peers_.AnyHasModel() || ending || count < minimum) return std::nullopt;
  const std::optional<v1::PeerCheckpoint> cut = FindBestCut(present);
  if (!cut) return std::nullopt;
  enough_since_ = std::min(enough_since, now);
  const auto members =
      absl::c_count_if(present, [this](const PeerEntry* entry) {
        return peers_.IndexOf(entry->name) >= 0;
      });
  const auto declined =
      absl::c_count_if(peers_.entries(), std::mem_fn(&PeerEntry::declined));
  if (const absl::Time due = enough_since_ + ReturnTime(config_);
      members + declined < peers_.peers() && now < due) {
    wake_at_ = due;
    return std::nullopt;
  }
  if (const absl::Status fits =
          CanHavePeers(config_, peers_.epoch() + 1, count);
      !fits.ok()) {
    obstacle_ = absl::StrCat("cannot resume with ", count, " peers, because ",
                             fits.message());
    return std::nullopt;
  }
  return MakePlan(present, *cut);
}

// A training loop that is running cannot repeat its steps.
bool ResumePlanner::CanRepeatRounds() const {
  return !config_.has_loop() &&
         absl::c_all_of(peers_.entries(),
                        std::mem_fn(&PeerEntry::keeps_checkpoints));
}

void ResumePlanner::OnSpoiled(int64_t round, absl::Time now) {
  // Pairs have no undisturbed result to return to.
  if (config_.gossip().has_ad_psgd()) return;
  if (!CanRepeatRounds() || lossy_epoch_ == peers_.epoch()) return;
  if (!spoiled_) spoiled_ = {peers_.epoch(), round, now + absl::Seconds(1)};
  spoiled_->round = std::min(spoiled_->round, round);
}

std::optional<ResumePlanner::Plan> ResumePlanner::DecideOnSpoiled(
    absl::Time now) {
  // A run that is being stopped takes the peers as they are.
  if (spoiled_ &&
      (spoiled_->epoch != peers_.epoch() || peers_.notes().stopped())) {
    spoiled_.reset();
  }
  if (!spoiled_) return std::nullopt;
  if (now < spoiled_->due) {
    wake_at_ = spoiled_->due;
    return std::nullopt;
  }
  const auto is_away = [](const PeerEntry& e) {
    return e.lost || !e.connected;
  };
  // The others wait for it. Once they are done, they do so only for a while.
  if (absl::c_any_of(peers_.entries(), is_away)) {
    if (peers_.done() == 0) return std::nullopt;
    wake_at_ = spoiled_->due + ReturnTime(config_);
    if (now < wake_at_) return std::nullopt;
  }
  std::optional<Plan> plan = PlanReturnOfAll();
  spoiled_.reset();
  // A link that keeps failing must not keep the run in the same rounds.
  if (plan && MayReturn("", plan->cut)) return plan;
  lossy_epoch_ = peers_.epoch();
  return std::nullopt;
}

std::optional<ResumePlanner::Plan> ResumePlanner::PlanReturnOfAll() {
  if (!CanRepeatRounds()) return std::nullopt;
  Present present;
  for (const PeerEntry& entry : peers_.entries()) {
    if (entry.lost || !entry.connected) return std::nullopt;
    present.push_back(&entry);
  }
  if (config_.gossip().has_ad_psgd()) return PlanOwnCheckpoints(present);
  std::optional<Plan> plan = FindWholeCut(present, /*minimum=*/0);
  if (plan && plan->members.size() != present.size()) return std::nullopt;
  return plan;
}

std::optional<ResumePlanner::Plan> ResumePlanner::FindWholeCut(
    const Present& present, int minimum) const {
  const auto holders = HoldersOfCuts(present);
  for (auto it = holders.rbegin(); it != holders.rend(); ++it) {
    const auto& [id, entries] = *it;
    if (spoiled_ && id.first >= spoiled_->round) continue;
    const v1::PeerCheckpoint& cut = *FindCheckpoint(*entries.front(), id);
    if (std::ssize(entries) != cut.peers() || cut.peers() < minimum) continue;
    Plan plan = MakePlan(entries, cut);
    plan.exact = true;
    for (int i = 0; i < cut.peers(); ++i) {
      const v1::PeerCheckpoint& held = *plan.members[i].resumes_from;
      plan.exact &= held.index() == i && held.names_hash() == cut.names_hash();
    }
    if (plan.exact) return plan;
  }
  return std::nullopt;
}

bool ResumePlanner::AllowsRollback(const Plan& plan) {
  std::vector<std::string> returning;
  bool some_run = false;
  for (const PeerEntry& member : plan.members) {
    if (peers_.Waits(member.name)) {
      returning.push_back(member.name);
    } else {
      some_run |= member.has_model();
    }
  }
  // A cut of former members must not replace the work of those that run.
  if (!some_run) return !peers_.AnyHasModel();
  // Nor does a former member displace one that has trained since it left.
  const auto is_former = [this](const std::string& name) {
    return peers_.IndexOf(name) < 0;
  };
  const auto is_displaced = [&plan](const PeerEntry& entry) {
    return !entry.lost && entry.has_model() &&
           std::ranges::count(plan.members, entry.name, &PeerEntry::name) == 0;
  };
  if (absl::c_any_of(returning, is_former) &&
      absl::c_any_of(peers_.entries(), is_displaced))
    return false;
  // A training loop that is running cannot repeat its steps.
  if (returning.empty() || config_.has_loop()) return false;
  return absl::c_all_of(returning, [&](const std::string& name) {
    return MayReturn(name, plan.cut);
  });
}

bool ResumePlanner::MayReturn(const std::string& cause,
                              const v1::PeerCheckpoint& cut) {
  Rollbacks& earlier = rollbacks_[cause];
  if (IdOf(earlier.cut) != IdOf(cut)) earlier = {cut};
  if (earlier.count == kMaxRollbacks) return false;
  ++earlier.count;
  return true;
}

// A peer deletes a checkpoint only if all members have a later one, so nothing
// before a member's oldest is of use. Former members' may be much older.
std::optional<v1::PeerCheckpoint> ResumePlanner::FindBestCut(
    const Present& present) const {
  std::optional<int64_t> floor;
  for (const PeerEntry* entry : present) {
    if (!entry->has_checkpoints() || peers_.IndexOf(entry->name) < 0) continue;
    floor = std::max(floor.value_or(0), entry->status.checkpoint(0).round());
  }
  if (!floor) return std::nullopt;
  std::optional<v1::PeerCheckpoint> best;
  size_t most = 0;
  for (const auto& [id, entries] : HoldersOfCuts(present)) {
    if (id.first < *floor || entries.size() < most) continue;
    most = entries.size();
    best = *FindCheckpoint(*entries.front(), id);
  }
  return best;
}

}  // namespace parley
