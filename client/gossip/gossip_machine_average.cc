// The gossip machine's exact averages. Two plans move the same segments and add
// them in the same order:
//
// - All-to-all (all_to_all.h), if every peer has a link to every other. A peer
//   that holds the sum votes, and one that has all votes commits.
// - Otherwise a ring all-reduce (Patarasuk and Yuan 2009), 2(m − 1) steps in
//   which each peer sends a segment to the next. Then the first peer's token
//   goes round, and the first peer commits when it is back.
//
// A peer that has voted or passed the token on is in doubt until it hears the
// outcome. Any other peer can still cancel the average.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/gossip/gossip_machine.h"
#include "common/base/printable.h"

namespace parley {

void GossipMachine::AdvanceAverage() {
  const Average& a = *average_;
  if (a.over) return;
  if (!all_to_all_ && a.ring_reason.empty()) PlanAverage();
  if (!all_to_all_ && !prepared_) return;
  if (const std::string why = WhyAverageFails(); !why.empty()) {
    return FailAverage(why);
  }
  if (all_to_all_) return AdvanceAllToAll();
  if (!a.ring_reason.empty()) AdvanceRing();
}

// Returns an empty string if the average can still succeed.
std::string GossipMachine::WhyAverageFails() const {
  if (averages_.doubt && averages_.doubt->outcome) {
    return "the previous average is still being completed";
  }
  // In the ring, the first peer alone waits for its token, and decides.
  const bool decides = !all_to_all_ && average_->forwarded && self_ == 0;
  for (const auto& [peer, n] : neighbours_) {
    if (!NeedsForAverage(peer)) continue;
    if (n.refused || (n.left && AverageMoves())) {
      return "a peer has left the run";
    }
    // Had it known that the average is committed it would have said so before.
    if (!decides && n.IsPast(round_)) {
      return "a peer is already in a later round";
    }
    if (HasGoneOn(peer)) return "peers are joining or leaving the run";
  }
  return "";
}

bool GossipMachine::NeedsForAverage(int peer) const {
  return all_to_all_ ? all_to_all_->Awaits(peer)
                     : peer == Next() || peer == Previous();
}

// -------------------------------------------------------------------- plans

// Chooses all-to-all as early as possible, and the ring as late as possible.
void GossipMachine::PlanAverage() {
  average_->plan_by = absl::InfiniteFuture();
  AllToAllObstacle obstacle =
      FindAllToAllObstacle(hello_, names(), neighbours_, dialer_.HeadStart());
  // The ring needs fewer links, so it may succeed where all-to-all has failed.
  if (averages_.failed) obstacle = {"the previous average failed"};
  if (obstacle.reason.empty()) {
    if (std::exchange(staging_busy_, true)) return;
    all_to_all_.emplace(StepOf(v1::ALL_TO_ALL), self_, peers_,
                        AllToAllPieces(options_.model_bytes, peers_),
                        &neighbours_, &effects_);
    average_->polled = now_;
    Do(gossip_effect::OpenAllToAll{IsFinal()});
  } else if (now_ < obstacle.wait_until) {
    average_->plan_by = obstacle.wait_until;
  } else if (prepared_) {
    UseRing(std::move(obstacle.reason));
  }
}

void GossipMachine::UseRing(std::string reason) {
  LogPlan(absl::StrCat("follow the ring, because ", reason));
  average_->ring_reason = std::move(reason);
}

void GossipMachine::LogPlan(std::string plan) {
  if (plan == averages_.logged_plan) return;
  Say(LogLevel::kInfo,
      absl::StrCat("round ", round_, ": exact averages ", plan));
  averages_.logged_plan = std::move(plan);
}

void GossipMachine::OnAllToAllDeclined(const v1::PeerDecision& decision) {
  if (!all_to_all_ || !IsNow(decision.step(), v1::ALL_TO_ALL)) return;
  if (all_to_all_->has_moved()) {
    return FailAverage("a peer switched to the ring too late");
  }
  all_to_all_->Withdraw();
  all_to_all_.reset();
  // The reason is another peer's text, which this peer may pass on.
  constexpr size_t kMaxReasonBytes = 400;
  UseRing(decision.reason().empty()
              ? "another peer does"
              : Printable(decision.reason(), kMaxReasonBytes));
}

void GossipMachine::AdvanceAllToAll() {
  if (staging_busy_) return;
  staging_busy_ = all_to_all_->Advance(prepared_);
  if (!all_to_all_->holds_sum()) return;
  if (!average_->forwarded) {
    LogPlan("are all-to-all, because every peer has a link to every other");
    PromiseAverage();
    all_to_all_->Vote();
  }
  if (all_to_all_->unanimous()) EndAverage(true);
}

void GossipMachine::AdvanceRing() {
  Average& a = *average_;
  const v1::PeerStep proposal = StepOf(v1::ALL_TO_ALL);
  for (auto& [peer, n] : neighbours_) {
    if (!n.ready || !SameStep(*n.ready, proposal)) continue;
    n.ready.reset();
    SendDecision(peer, proposal, false, a.ring_reason);
  }
  const Neighbour& previous = neighbours_[Previous()];
  Neighbour& next = neighbours_[Next()];
  // What this step brought is folded: the next one may come.
  if (a.in == Part::kWhole && !staging_busy_) {
    a.in = Part::kWaiting;
    ++a.in_step;
  }
  if (a.in == Part::kWaiting && a.in_step < AverageSteps() && previous.up &&
      !staging_busy_) {
    a.in = Part::kUnderway;
    AskFor(Previous(), StepOf(v1::AVERAGE, a.in_step));
  }
  // A step sends what the one before it brought.
  if (a.out_step < AverageSteps() && a.out_step <= a.in_step && next.up &&
      next.ready && SameStep(*next.ready, StepOf(v1::AVERAGE, a.out_step))) {
    next.ready.reset();
    Do(gossip_effect::SendPayload{next.link, Next(),
                                  StepOf(v1::AVERAGE, a.out_step)});
    ++a.out_step;
  }
  if (a.in_step == AverageSteps() && a.out_step == AverageSteps() && a.token &&
      !a.forwarded && next.up) {
    PromiseAverage();
    v1::PeerMessage message;
    *message.mutable_received()->mutable_step() = StepOf(v1::AVERAGE);
    Send(Next(), std::move(message));
  }
}

// ----------------------------------------------------------------- outcomes

// This peer is about to say that it holds the average.
void GossipMachine::PromiseAverage() {
  // A peer that takes an earlier average says so before it sends a segment, so
  // this peer would have heard of it by now.
  if (averages_.doubt) {
    SettleAverage(false);
    PerformSettlement(-1, *std::exchange(averages_.doubt, std::nullopt));
  }
  average_->forwarded = true;
}

// All peers before this one hold the average; of the first one: all.
void GossipMachine::OnToken() {
  if (!average_ || average_->over || all_to_all_) return;
  if (self_ != 0) {
    average_->token = true;
  } else if (average_->forwarded) {
    EndAverage(true);
  }
}

// Along the ring it goes both ways, so that it gets past one dead peer.
void GossipMachine::TellAverage(int64_t round, bool committed) {
  v1::PeerStep step = StepOf(v1::AVERAGE);
  step.set_round(round);
  for (const auto& [peer, n] : neighbours_) {
    if (SharesOutcomesWith(peer)) SendDecision(peer, step, committed, "");
  }
}

void GossipMachine::RepeatOutcomes() {
  for (const auto& [peer, n] : neighbours_) {
    if (SharesOutcomesWith(peer)) Send(peer, AveragesMessage());
  }
}

void GossipMachine::EndAverage(bool committed) {
  average_->over = true;
  all_to_all_.reset();
  averages_.failed = !committed;
  averages_.speaks |= committed;
  if (averages_.speaks) averages_.decided = round_;
  if (committed) averages_.committed = averages_.heard = round_;
  (committed ? used_edges_ : lost_edges_) += 1;
  Do(gossip_effect::CloseAverage{committed});
  TellAverage(round_, committed);
}

void GossipMachine::OnAverageDecision(bool committed,
                                      const v1::PeerStep& step) {
  const std::optional<Doubt>& doubt = averages_.doubt;
  if (doubt && doubt->step.round() == step.round() &&
      doubt->step.epoch() == step.epoch()) {
    if (doubt->outcome) return;
    SettleAverage(committed);
    return TellAverage(step.round(), committed);
  }
  if (!average_ || average_->over || step.round() != round_) return;
  if (committed && !average_->forwarded) return;  // nobody could know
  // Whoever gives it up before it passes the token on has the last word.
  if (average_->forwarded) return EndAverage(committed);
  FailAverage(
      "another peer cancelled it; see the other peers' logs for the reason");
}

// The doubt is over.
void GossipMachine::SettleAverage(bool committed) {
  const v1::PeerStep& step = averages_.doubt->step;
  averages_.doubt->outcome = committed;
  if (committed) {
    averages_.committed = step.round();
    averages_.heard = std::max(averages_.heard, step.round());
  }
  if (step.epoch() == hello_.epoch() && averages_.speaks) {
    averages_.decided = std::max(averages_.decided, step.round());
  }
}

// At the end nobody has said what became of the average after all rounds. If
// anybody took it, it was this one, which all hold that have passed the token
// on; and if nobody did, those who are in doubt end with one model, not many.
void GossipMachine::TakeWhatIsInDoubt() {
  const std::optional<Doubt>& doubt = averages_.doubt;
  if (!doubt || doubt->outcome || doubt->step.round() <= rounds_) {
    return;
  }
  SettleAverage(true);
  PerformSettlements();
  RepeatOutcomes();
}

void GossipMachine::HearOfAverages(const v1::PeerSettle& settle) {
  const bool news = settle.committed() > averages_.heard ||
                    settle.decided() > averages_.decided;
  averages_.heard = std::max(averages_.heard, settle.committed());
  averages_.decided = std::max(averages_.decided, settle.decided());
  const std::optional<Doubt>& doubt = averages_.doubt;
  const bool open = doubt && !doubt->outcome;
  if (open && doubt->step.round() == settle.committed()) {
    SettleAverage(true);
  } else {
    if (open && doubt->step.epoch() == hello_.epoch() &&
        doubt->step.round() <= settle.decided()) {
      SettleAverage(false);
    }
    if (average_ && !average_->over && round_ <= settle.decided()) {
      OnAverageDecision(round_ == settle.committed(), StepOf(v1::AVERAGE));
    }
  }
  if (news) RepeatOutcomes();
}

// `armed`: the ring was waiting for a payload over the link.
void GossipMachine::AverageLinkLost(int peer, bool armed) {
  const bool in_ring = peer == Next() || peer == Previous();
  const bool fails = all_to_all_ ? !all_to_all_->OnLinkLost(peer)
                                 : in_ring && (armed || average_->in_step > 0 ||
                                               average_->out_step > 0);
  if (fails) FailAverage(absl::StrCat("lost the connection to ", names_[peer]));
}

// Goes on without the average. The links along which something moves go, too.
void GossipMachine::FailAverage(absl::string_view why) {
  Average& a = *average_;
  if (a.over) return;
  Say(LogLevel::kWarning,
      absl::StrCat("round ", round_,
                   ": skipping the exact average across all peers: ", why));
  a.over = true;  // before links are lost, which would end it again
  if (a.forwarded && (self_ != 0 || all_to_all_)) {
    all_to_all_.reset();
    averages_.failed = true;
    averages_.doubt = Doubt{StepOf(v1::AVERAGE)};
    ++lost_edges_;
    Do(gossip_effect::KeepDoubt{-1, averages_.doubt->step, 1});
    Do(gossip_effect::CloseAverage{false});
    return;
  }
  const std::vector<int> senders =
      all_to_all_ ? all_to_all_->Abandon() : std::vector<int>();
  EndAverage(false);
  for (const int peer : senders) LoseLink(peer, why);
  if (a.in == Part::kUnderway && armed_link_ != 0) LoseLink(Previous(), why);
  if (a.out_step > 0 && a.out_step < AverageSteps()) LoseLink(Next(), why);
}

}  // namespace parley
