#include "server/rendezvous/machine/end_watch.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/features/gossip_algorithm.h"
#include "common/features/run_gossip.h"
#include "server/rendezvous/gossip_end.h"
#include "server/rendezvous/resume_planner.h"

namespace parley::rendezvous_parts {

void EndWatch::EndIfDone(int64_t judged) {
  const bool robust = TraitsOf(AlgorithmOptionsOf(state_.config())).robust;
  std::optional<RunEnd> end =
      EndOf(state_.peers, robust, state_.Settings().minimum_peers());
  const bool sends = state_.config().gossip().send_result();
  // Peers of ad_psgd that end early do so after different steps.
  const int64_t last = state_.peers.last_round() > 0 && state_.has_pairs()
                           ? judged
                           : state_.CompletedRound();
  if (!end || state_.HasTimedPause()) {
    // A peer that cannot finish must not keep the result from the analyst.
    const auto holders =
        absl::c_count_if(state_.peers.entries(), [](const auto& e) {
          return e.connected && e.done && e.done->averaged();
        });
    if (sends && 2 * holders >= state_.peers.peers()) result_.Advance(last);
    return;
  }
  if (end->first == v1::FAILED) {
    if (NoneHasAverage(state_.peers)) state_.out.Add(effect::OfferAverage{});
  } else if (sends) {
    if (!result_.Advance(last)) return;
    if (const std::string missing = result_.Missing(); !missing.empty()) {
      absl::StrAppend(&end->second, "; but ", missing);
    }
  }
  state_.end = std::move(end);
}

// A pause for diverged peers would be in vain: they would return to the same
// model and step size, while the paused peers never get to diverge themselves.
void EndWatch::EndIfDiverged() {
  const auto is_member = [this](const std::string& name) {
    return state_.peers.IndexOf(name) >= 0;
  };
  const bool waits_for_them = !state_.pause.empty() &&
                              state_.peers.done() == 0 &&
                              absl::c_any_of(state_.diverged, is_member);
  // A run that is being stopped never pauses, and would average the models of
  // the peers that have yet to notice.
  const bool stops_without_them =
      state_.peers.notes().stopped() && !state_.diverged.empty();
  if (!waits_for_them && !stops_without_them) return;
  // A run that may go on without a few sites lets them correct their data.
  const v1::Data& data = state_.config().data();
  if (!data.has_train() && !NeedsItsSites(state_.config()) &&
      2 * std::ssize(state_.diverged) <= data.partition().parts()) {
    return;
  }
  // Peers that were lost for another reason may return with the model.
  const auto usable =
      absl::c_count_if(state_.peers.entries(), [this](const PeerEntry& entry) {
        return entry.has_model() && !state_.diverged.contains(entry.name);
      });
  if (usable >= state_.MinimumToTrain()) return;
  state_.end = {v1::FAILED,
                absl::StrCat("too few peers remain: ", SayLost(state_.peers))};
}

// After a crash during a stop, the peers resume from their checkpoints and
// complete it. Some of them may have saved the average already.
bool EndWatch::MayCompleteStop() const {
  const absl::Time since = state_.now() - ReturnTime(state_.config());
  return absl::c_any_of(state_.peers.entries(), [since](const PeerEntry& peer) {
    return peer.keeps_checkpoints() && peer.process != PeerEntry::kLeft &&
           peer.lost_at > since;
  });
}

// Peers that were replaced get some time to take their names back, and those
// that are joining to report a round. Without the model they cannot do that,
// and while the run is paused they may never end by themselves.
void EndWatch::EndIfModelIsGone(bool resumes_soon) {
  if (state_.peers.begun() && state_.peers.notes().stopped() &&
      state_.peers.done() == 0 && !state_.peers.AnyHasModel()) {
    if (resumes_soon || MayCompleteStop()) return;
    state_.end = {v1::STOPPED,
                  state_.peers.notes().end_reason() + kNoAverageNote};
    return;
  }
  const bool on_disk =
      absl::c_any_of(state_.peers.entries(), [this](const PeerEntry& entry) {
        const PeerEntry& latest = *state_.peers.Find(entry.name);
        return !state_.diverged.contains(entry.name) &&
               (&latest == &entry && (entry.lost || entry.has_model())
                    ? entry.keeps_checkpoints()
                    : latest.has_checkpoints());
      });
  const PeerEntry::Process best =
      state_.peers.begun() && state_.peers.done() == 0 &&
              !state_.peers.AnyHasModel() && !on_disk
          ? state_.peers.BestWithModel()
          : PeerEntry::kMayLive;
  if (best == PeerEntry::kMayLive) {
    model_gone_at_ = absl::InfiniteFuture();
    return;
  }
  model_gone_at_ = std::min(
      model_gone_at_, state_.now() + std::max(state_.reception.lease(),
                                              RendezvousMachine::kComeBack));
  if (best == PeerEntry::kReplaced && state_.now() < model_gone_at_) return;
  const absl::Duration join_time =
      4 * absl::Seconds(state_.config().gossip().edge_seconds());
  if (state_.peers.lost() < state_.peers.peers() &&
      state_.now() < model_gone_at_ + join_time)
    return;
  state_.end = {v1::FAILED, absl::StrCat("no remaining peer has the model: ",
                                         SayLost(state_.peers))};
}

}  // namespace parley::rendezvous_parts
