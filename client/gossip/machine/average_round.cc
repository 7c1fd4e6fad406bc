#include "client/gossip/machine/average_round.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"

namespace parley::gossip_parts {

void AverageRound::Begin() {
  running_ = context_.epoch.peers() > 1;
  promised_ = false;
  outcome_.reset();
  ring_.emplace(&context_, &links_, &staging_);
  ring_reason_.clear();
  choose_by_ = absl::InfiniteFuture();
  last_activity_ = context_.now;
  if (!running_) ledger_.CommitAlone();
  // The plan is agreed on during training.
  Advance(/*prepared=*/false);
}

void AverageRound::Advance(bool prepared) {
  if (!running_) return;
  if (!all_to_all_ && ring_reason_.empty()) ChoosePlan(prepared);
  if (!all_to_all_ && !prepared) return;
  if (const std::string why = WhyImpossible(); !why.empty()) return Fail(why);
  if (all_to_all_) return AdvanceAllToAll(prepared);
  if (!ring_reason_.empty()) AdvanceRing();
}

std::string AverageRound::WhyImpossible() const {
  if (ledger_.doubt() && ledger_.doubt()->outcome) {
    return "the previous average is still being completed";
  }
  // In the ring, only peer 0 waits for its token and decides.
  const bool decides = !all_to_all_ && promised_ && context_.epoch.self() == 0;
  for (const auto& [peer, n] : links_.all()) {
    if (!Awaits(peer)) continue;
    if (n.refused || (n.left && !ring_->finished())) {
      return "a peer has left the run";
    }
    // If it knew of a commit, it would have reported that before moving on.
    if (!decides && n.IsPast(context_.round())) {
      return "a peer is already in a later round";
    }
    if (links_.HasLeftEpoch(peer))
      return "peers are joining or leaving the run";
  }
  return "";
}

bool AverageRound::Awaits(int peer) const {
  return all_to_all_ ? all_to_all_->Awaits(peer)
                     : context_.epoch.IsAdjacent(peer);
}

// -------------------------------------------------------------------- plans

// Chooses all-to-all as early as possible, and the ring as late as possible.
void AverageRound::ChoosePlan(bool prepared) {
  const Epoch& epoch = context_.epoch;
  choose_by_ = absl::InfiniteFuture();
  AllToAllObstacle obstacle = FindAllToAllObstacle(
      epoch.hello(), epoch.names(), links_.all(), links_.dialer().HeadStart());
  // The ring needs fewer links, so it may succeed where all-to-all has failed.
  if (previous_failed_) obstacle = {"the previous average failed"};
  if (obstacle.reason.empty()) {
    if (staging_.busy()) return;
    staging_.set_busy(true);
    all_to_all_.emplace(
        context_.StepOf(v1::ALL_TO_ALL), epoch.self(), epoch.peers(),
        AllToAllPieces(context_.options.model_bytes, epoch.peers()),
        &links_.all(), &context_.effects);
    last_poll_ = context_.now;
    context_.Emit(gossip_effect::OpenAllToAll{context_.rounds.IsFinal()});
  } else if (context_.now < obstacle.wait_until) {
    choose_by_ = obstacle.wait_until;
  } else if (prepared) {
    UseRing(std::move(obstacle.reason));
  }
}

void AverageRound::UseRing(std::string reason) {
  LogPlan(absl::StrCat("follow the ring, because ", reason));
  ring_reason_ = std::move(reason);
}

void AverageRound::LogPlan(std::string plan) {
  if (plan == logged_plan_) return;
  context_.Log(LogLevel::kInfo, absl::StrCat("round ", context_.round(),
                                             ": exact averages ", plan));
  logged_plan_ = std::move(plan);
}

void AverageRound::OnAllToAllDeclined(const std::string& reason) {
  if (all_to_all_->has_moved()) {
    return Fail("a peer switched to the ring too late");
  }
  all_to_all_->Withdraw();
  all_to_all_.reset();
  // The reason is another peer's text, which this peer may pass on.
  constexpr size_t kMaxReasonBytes = 400;
  UseRing(reason.empty() ? "another peer does"
                         : Printable(reason, kMaxReasonBytes));
}

void AverageRound::AdvanceAllToAll(bool prepared) {
  if (staging_.busy()) return;
  staging_.set_busy(all_to_all_->Advance(prepared));
  if (!all_to_all_->holds_sum()) return;
  if (!promised_) {
    LogPlan("are all-to-all, because every peer has a link to every other");
    Promise();
    all_to_all_->Vote();
  }
  if (all_to_all_->unanimous()) Conclude(true);
}

void AverageRound::AdvanceRing() {
  const v1::PeerStep proposal = context_.StepOf(v1::ALL_TO_ALL);
  for (const auto& [peer, n] : links_.all()) {
    if (!n.IsReadyFor(proposal)) continue;
    links_.ClearRequest(peer);
    links_.SendDecision(peer, proposal, false, ring_reason_);
  }
  if (!ring_->Advance() || promised_) return;
  Promise();
  links_.Send(context_.epoch.successor(),
              ReceivedMessage(context_.StepOf(v1::AVERAGE)));
}

// ----------------------------------------------------------------- timeouts

void AverageRound::CheckDeadline() {
  if (running_ && context_.now >= Deadline()) {
    Fail("timed out waiting for the other peers");
  }
}

absl::Time AverageRound::WakeAt() const {
  if (!running_) return absl::InfiniteFuture();
  const absl::Time at = std::min(Deadline(), choose_by_);
  if (!all_to_all_) return at;
  return std::min(at, last_poll_ + context_.options.edge_timeout / 2);
}

absl::Time AverageRound::Deadline() const {
  const absl::Time idle = last_activity_ + 2 * context_.options.edge_timeout;
  bool both_up = true;
  for (const int peer :
       {context_.epoch.successor(), context_.epoch.predecessor()}) {
    const Neighbour& n = links_.all().at(peer);
    both_up &= n.up;
    // If a peer has died, the two beside it cancel the average for all.
    if (!n.up && all_to_all_ && all_to_all_->Awaits(peer)) {
      return std::min(idle, n.since + 2 * links_.dialer().HeadStart());
    }
  }
  absl::Time deadline = both_up ? barrier_.Extend(idle) : idle;
  // A slow peer is waited for, but not a spare link that has broken meanwhile.
  for (const auto& [peer, n] : links_.all()) {
    if (n.up || !all_to_all_ || !all_to_all_->Awaits(peer)) continue;
    deadline = std::min(deadline, std::max(last_activity_, n.since) +
                                      2 * context_.options.edge_timeout);
  }
  return deadline;
}

void AverageRound::OnActivity(int peer) {
  if (running_ && (all_to_all_ || context_.epoch.IsAdjacent(peer))) {
    last_activity_ = context_.now;
  }
}

void AverageRound::OnPoll(bool moved) {
  last_poll_ = context_.now;
  if (!moved) return;
  last_activity_ = context_.now;
  // Peers that only wait for votes cannot see that a slow link makes progress.
  if (all_to_all_ && all_to_all_->has_moved()) ledger_.BroadcastSummary();
}

// ------------------------------------------------------------------- events

bool AverageRound::OnAllToAllPayload(int peer) {
  if (!all_to_all_->OnPayload(peer)) return false;
  last_activity_ = context_.now;
  return true;
}

bool AverageRound::OnRingPayload(int peer) {
  if (!running_) return false;
  last_activity_ = context_.now;
  ring_->OnPayload(peer);
  return true;
}

// The message is a vote or the token.
void AverageRound::OnReceived(int peer, const v1::PeerStep& step) {
  if (!running_) return;
  if (all_to_all_) {
    if (context_.IsCurrent(step, v1::ALL_TO_ALL)) all_to_all_->OnVote(peer);
  } else if (context_.IsCurrent(step, v1::AVERAGE) &&
             peer == context_.epoch.predecessor()) {
    ring_->OnToken();
    if (context_.epoch.self() == 0 && promised_) Conclude(true);
  }
}

void AverageRound::OnDecision(const v1::PeerDecision& decision) {
  const v1::PeerStep& step = decision.step();
  if (step.use() == v1::AVERAGE) {
    OnOutcome(step, decision.committed());
  } else if (all_to_all_ && context_.IsCurrent(step, v1::ALL_TO_ALL)) {
    OnAllToAllDeclined(decision.reason());
  }
}

void AverageRound::OnSummary(const v1::PeerSettle& summary) {
  const bool news = ledger_.IsNews(summary);
  const bool committed_earlier = ledger_.OnSummary(summary);
  if (!committed_earlier && running_ && context_.round() <= summary.decided()) {
    OnOutcome(context_.StepOf(v1::AVERAGE),
              context_.round() == summary.committed());
  }
  if (news) ledger_.BroadcastSummary();
}

void AverageRound::OnLeave(int peer) {
  if (running_ && !ring_->finished() && Awaits(peer)) {
    Fail(absl::StrCat(context_.NameOf(peer), " has left"));
  }
}

void AverageRound::OnLinkLost(int peer, bool armed) {
  if (!running_) return;
  const bool fails = all_to_all_
                         ? !all_to_all_->OnLinkLost(peer)
                         : Awaits(peer) && (armed || ring_->has_moved());
  if (fails) {
    Fail(absl::StrCat("lost the connection to ", context_.NameOf(peer)));
  }
}

// ----------------------------------------------------------------- outcomes

void AverageRound::Promise() {
  // A peer that applies an earlier average says so before it sends a segment,
  // so this peer would have learnt of a commit by now.
  ledger_.CancelDoubt();
  promised_ = true;
}

void AverageRound::OnOutcome(const v1::PeerStep& step, bool committed) {
  if (ledger_.OnDecision(step, committed)) return;
  if (!running_ || step.round() != context_.round()) return;
  if (promised_) return Conclude(committed);
  // Nobody can commit without this peer's promise, but anybody can cancel.
  if (committed) return;
  Fail("another peer cancelled it; see the other peers' logs for the reason");
}

void AverageRound::Stop(bool committed) {
  running_ = false;
  all_to_all_.reset();
  outcome_ = committed;
  previous_failed_ = !committed;
  context_.Emit(gossip_effect::CloseAverage{committed});
}

void AverageRound::Conclude(bool committed) {
  Stop(committed);
  ledger_.Decide(committed);
  ledger_.BroadcastOutcome(context_.round(), committed);
}

// Continues without the average, and closes the links that carry its segments.
void AverageRound::Fail(absl::string_view why) {
  context_.Log(
      LogLevel::kWarning,
      absl::StrCat("round ", context_.round(),
                   ": skipping the exact average across all peers: ", why));
  if (promised_ && (all_to_all_ || context_.epoch.self() != 0)) {
    ledger_.EnterDoubt();
    return Stop(false);
  }
  const std::vector<int> senders =
      all_to_all_ ? all_to_all_->Abandon() : std::vector<int>();
  Conclude(false);  // first, or losing the links would fail the average again
  for (const int peer : senders) links_.Close(peer, why);
  ring_->Abandon(why);
}

}  // namespace parley::gossip_parts
