#include "server/rendezvous/epoch_keeper.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/features/run_gossip.h"
#include "common/topology/schedule.h"

namespace parley {
namespace {

constexpr int kMaxNamed = 10;  // of those that come and go

absl::StatusOr<std::unique_ptr<const Schedule>> ScheduleFor(
    const v1::RunConfig& config, int64_t epoch, int64_t peers) {
  return Schedule::Create(
      GossipTopologyOf(config),
      {.seed = config.seed(), .epoch = epoch, .peers = peers});
}

}  // namespace

absl::Status CanHavePeers(const v1::RunConfig& config, int64_t epoch,
                          int peers) {
  const AlgorithmOptions algorithm = AlgorithmOptionsOf(config);
  if (TraitsOf(algorithm).pairs) {
    return absl::FailedPreconditionError(absl::StrCat(
        algorithm.kind, " does not support adding or removing peers"));
  }
  PARLEY_ASSIGN_OR_RETURN(const auto schedule,
                          ScheduleFor(config, epoch, peers));
  if (peers == 1) return absl::OkStatus();  // it has no edges
  PARLEY_ASSIGN_OR_RETURN(
      const auto first,
      ScheduleFor(config, 0, config.data().partition().parts()));
  if (schedule->symmetric() != first->symmetric()) {
    return absl::InvalidArgumentError(
        "the topology would switch between directed and undirected edges");
  }
  return absl::OkStatus();
}

EpochKeeper::EpochKeeper(const v1::RunConfig& config, const PeerTable* peers)
    : config_(config),
      peers_(*peers),
      rounds_(config.stop().rounds()),
      gather_(std::min(kGather,
                       absl::Seconds(config.limits().lease_seconds()) / 3)) {}

absl::Duration EpochKeeper::Pause(const Return& known) const {
  if (known.times == 0) return absl::ZeroDuration();
  return std::min(kMostReturn, kReturn * (1 << std::min(known.times - 1, 20)));
}

// A peer with a state folder waits until it is known whether all can resume
// together. That needs every member's checkpoints, and a sign of life, because
// after a power cut the members may be gone although their leases still run.
bool EpochKeeper::MayJoin(const PeerEntry& entry) const {
  if (!entry.keeps_checkpoints()) return true;
  bool is_alive = false;
  for (const PeerEntry& member : peers_.entries()) {
    if (member.lost) continue;
    if (!member.connected) return false;
    is_alive |= member.has_model() && member.heard_at > entry.heard_at;
  }
  return is_alive;
}

const absl::Status& EpochKeeper::Fits(int peers) {
  const auto known = fits_.find(peers);
  if (known != fits_.end()) return known->second;
  return fits_[peers] = CanHavePeers(config_, peers_.epoch() + 1, peers);
}

std::optional<EpochKeeper::Next> EpochKeeper::Decide(int64_t latest,
                                                     bool rounds_over,
                                                     int minimum,
                                                     absl::Time now) {
  wake_at_ = absl::InfiniteFuture();
  const auto nothing = [this] {
    changed_at_ = absl::InfiniteFuture();
    stays_.clear();
    return std::nullopt;
  };
  // At the end all that are there are members already, or come too late. And
  // beside the average of those that have ended with it there must be no other.
  if (!peers_.begun() || peers_.done() > 0) return nothing();
  const int staying = peers_.peers() - peers_.lost();
  std::vector<PeerEntry> joiners;
  for (const PeerEntry& entry : peers_.waiting()) {
    if (!MayJoin(entry)) continue;
    const Return& known = returns_[entry.name];
    const absl::Time at = known.admitted + Pause(known);
    if (now >= at) {
      joiners.push_back(entry);
    } else {
      wake_at_ = std::min(wake_at_, at);
    }
  }
  const int wanted = staying + static_cast<int>(joiners.size());
  if (peers_.lost() == 0 && joiners.empty()) return nothing();
  changed_at_ = std::min(changed_at_, now);
  const absl::Time due = std::max(changed_at_ + gather_, last_at_ + kEvery);
  if (now < due) {
    wake_at_ = std::min(wake_at_, due);
    return std::nullopt;
  }
  if (!peers_.AnyHasModel()) {
    stays_ =
        "all peers that have the model are disconnected; waiting for one of "
        "them to "
        "reconnect";
    return std::nullopt;
  }
  // Those that wait for a lost one do so in the round after the latest. So do
  // those that are too few, because a stop has dropped a member.
  const bool stand_still = peers_.lost() > 0 || staying < minimum;
  const int64_t first_round =
      std::min(latest + (stand_still ? 1 : 2), rounds_ + 1);
  const bool may_resume =
      absl::c_any_of(peers_.entries(), [](const PeerEntry& entry) {
        return entry.lost && entry.keeps_checkpoints();
      });
  if (rounds_over && (!may_resume || !joiners.empty())) minimum = 1;
  if (first_round > rounds_) joiners.clear();  // they would have nothing to do
  // The first to come are the first to be let in, where not all can be.
  while (true) {
    const int peers = staying + static_cast<int>(joiners.size());
    if (joiners.empty() && peers_.lost() == 0) break;
    if (peers < minimum) {
      if (wanted >= minimum) break;
      stays_.clear();  // The run's status says that it waits for peers.
      return std::nullopt;
    }
    // What is left then is the exact average, whatever the graph is.
    if (rounds_over || Fits(peers).ok()) {
      return Make(joiners, first_round, now);
    }
    if (joiners.empty()) break;
    joiners.pop_back();
  }
  StayWith(staying, wanted);
  return std::nullopt;
}

void EpochKeeper::StayWith(int staying, int wanted) {
  std::string why;
  for (const PeerEntry& entry : peers_.entries()) {
    if (!entry.lost) continue;
    absl::StrAppend(&why, why.empty() ? "" : ", ", entry.name, " ",
                    entry.reason);
  }
  if (wanted > staying) {
    absl::StrAppend(&why, why.empty() ? "" : ", ", wanted - staying,
                    " waiting to join");
  }
  const absl::Status& fits = Fits(wanted);
  stays_ = absl::StrCat("keeping the current list of ", peers_.peers(),
                        " peers (", why, ")");
  if (fits.ok()) {  // but there is no round left for those that join
    absl::StrAppend(&stays_, ": the run is too close to its end to add peers");
    return;
  }
  absl::StrAppend(&stays_, ": the others go on, but the list cannot have ",
                  wanted, wanted == 1 ? " peer" : " peers", ", because ",
                  fits.message());
  const int most = std::max(2 * wanted, peers_.peers());
  for (int more = 1; wanted + more <= most; ++more) {
    if (!Fits(wanted + more).ok()) continue;
    absl::StrAppend(&stays_, "; waiting for ", more, " more to join");
    return;
  }
}

// Whoever joins takes the place of one that goes, its own if it was started
// anew: most others keep their index.
EpochKeeper::Next EpochKeeper::Make(const std::vector<PeerEntry>& joiners,
                                    int64_t first_round, absl::Time now) {
  Next next;
  next.first_round = first_round;
  int named = 0, more = 0;
  const auto say = [&](auto... text) {
    if (++named > kMaxNamed) {
      ++more;
    } else {
      absl::StrAppend(&next.what, next.what.empty() ? "" : "; ", text...);
    }
  };
  std::vector<PeerEntry> come = joiners;
  std::stable_sort(
      come.begin(), come.end(), [this](const PeerEntry& a, const PeerEntry& b) {
        return (peers_.IndexOf(a.name) >= 0) > (peers_.IndexOf(b.name) >= 0);
      });
  std::vector<std::optional<PeerEntry>> places;
  for (const PeerEntry& entry : peers_.entries()) {
    if (!entry.lost) {
      places.emplace_back(entry);
      continue;
    }
    say(entry.name, " ", entry.reason);
    places.emplace_back();
  }
  for (PeerEntry& entry : come) {
    Return& known = returns_[entry.name];
    known.times = now - known.admitted > kMostReturn ? 0 : known.times;
    const int own = peers_.IndexOf(entry.name);
    const bool back = own >= 0 || peers_.gone().contains(entry.name);
    if (back) ++known.times;
    known.admitted = now;
    say(entry.name, back ? " rejoins" : " joins");
    const auto place =
        own >= 0 ? places.begin() + own
                 : std::find_if(places.begin(), places.end(),
                                [](const auto& p) { return !p.has_value(); });
    if (place == places.end()) {
      places.emplace_back(std::move(entry));
    } else {
      *place = std::move(entry);
    }
  }
  for (std::optional<PeerEntry>& place : places) {
    if (place) next.members.push_back(*std::move(place));
  }
  if (more > 0) absl::StrAppend(&next.what, "; and ", more, " more");
  changed_at_ = absl::InfiniteFuture();
  last_at_ = now;
  stays_.clear();
  fits_.clear();
  return next;
}

}  // namespace parley
