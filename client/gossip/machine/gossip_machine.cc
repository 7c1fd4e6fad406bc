#include "client/gossip/machine/gossip_machine.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/functional/bind_front.h"
#include "absl/strings/str_cat.h"

namespace parley {

GossipMachine::GossipMachine(GossipMachineOptions options,
                             std::shared_ptr<EdgePlan> plan, Rng jitter)
    : options_(std::move(options)),
      epoch_(options_, std::move(plan)),
      links_(&context_,
             {.hello_round =
                  [this] {
                    return HasBegun() || options_.follows_pairs ? round() : 0;
                  },
              .on_lost = absl::bind_front(&GossipMachine::OnLinkLost, this)},
             jitter) {}

std::vector<GossipEffect> GossipMachine::Step(GossipEvent event,
                                              absl::Time now) {
  if (phase_ == Phase::kOver) return {};
  now_ = now;
  std::visit([this](auto& e) { On(e); }, event);
  links_.dialer().CheckDeadlines(now_);
  barrier_.Update();
  if (IsTransferring()) {
    edges_.CheckDeadlines();
    average_.CheckDeadline();
  }
  if (phase_ != Phase::kNew && phase_ != Phase::kOver) {
    links_.dialer().DialDue(now_);
  }
  // One step may pass through several phases, in this order.
  if (phase_ == Phase::kJoining) AdvanceJoining();
  if (phase_ == Phase::kEvaluating) AdvanceEvaluating();
  if (phase_ == Phase::kAwaitingVerdict) AdvanceAwaitingVerdict();
  if (phase_ == Phase::kBetweenRounds) AdvanceBetweenRounds();
  if (phase_ == Phase::kCopying) AdvanceCopying();
  if (phase_ == Phase::kRound) AdvanceRound();
  if (phase_ == Phase::kFinishing) AdvanceFinishing();
  if (HasBegun() && phase_ != Phase::kOver && !departure_.requested()) {
    // While the run waits for a peer, the cut that it may return to must stay.
    ballot_.Advance(minimum_.paused ? epoch_.peers() : minimum_.peers);
  }
  ReportWaiting();
  wake_at_ = NextWakeUp();
  return std::exchange(effects_, {});
}

std::optional<int64_t> GossipMachine::doubt(int peer) const {
  if (peer >= 0) return edge_ledger_.doubt(peer);
  if (!average_ledger_.doubt()) return std::nullopt;
  return average_ledger_.doubt()->step.round();
}

bool GossipMachine::IsEvaluated() const {
  const v1::PeerSettings& settings = options_.settings;
  if (!settings.evaluates_average() && !settings.awaits_verdicts())
    return false;
  // The final average has an evaluation of its own, but that comes too late for
  // a verdict.
  if (round() >= rounds())
    return round() == rounds() && settings.awaits_verdicts();
  return options_.evaluate_every > 0 && round() % options_.evaluate_every == 0;
}

// ------------------------------------------------------------------- events

void GossipMachine::On(const gossip_event::Started&) {
  if (phase_ != Phase::kNew) return;
  Enter(Phase::kJoining);
  next_report_ = now_ + Dialer::kReportEvery;
  barrier_.Start();
  links_.AddPlanned();
}

void GossipMachine::On(const gossip_event::Accepted& event) {
  links_.dialer().Accept(event.link, event.certificate_name, now_);
}

void GossipMachine::On(const gossip_event::Received& event) {
  if (const v1::PeerHello* hello = HelloIn(event.message)) {
    return OnHello(event.link, *hello);
  }
  const int peer = links_.dialer().PeerOf(event.link);
  if (peer >= 0) return OnMessage(peer, event.message);
  links_.dialer().OnEarly(event.link, event.message);
}

void GossipMachine::OnHello(uint64_t link, const v1::PeerHello& hello) {
  // That peer is still exchanging in pairs. It follows once it is dialled.
  if (options_.follows_pairs && hello.round() < options_.first_round)
    return links_.dialer().Drop(link);
  if (!links_.dialer().Fits(link, hello)) return;
  const int peer = hello.index();
  const bool restarted = links_.Establish(link, hello);
  edge_ledger_.OnLinkUp(peer, restarted);
  if (phase_ == Phase::kRound) edges_.OnLinkUp(peer);
  average_ledger_.OnLinkUp(peer);
  attendance_.OnLinkUp(peer);
  shutdown_.OnLinkUp(peer);
  // A peer that is not a neighbour in the graph may be many rounds ahead.
  if (links_.Get(peer).optional) return;
  ballot_.OnLinkUp(peer);
  if (auto rows = weigher_.All()) links_.Send(peer, *std::move(rows));
  if (phase_ == Phase::kJoining) barrier_.OnHello(hello);
  // A peer that joins, or was cut off, continues in the others' round.
  const bool was_cut_off = phase_ == Phase::kBetweenRounds &&
                           now_ >= phase_since_ + options_.edge_timeout;
  if (phase_ == Phase::kJoining || was_cut_off) rounds_.CatchUp(hello.round());
}

void GossipMachine::OnMessage(int peer, const v1::PeerMessage& message) {
  // These do not show that the neighbour's round makes progress.
  if (message.has_ballot()) return ballot_.OnBallot(message.ballot());
  if (message.has_absences()) return attendance_.Merge(message.absences());
  if (message.has_rows()) {
    links_.OnMessage(peer, message);
    if (auto news = weigher_.Merge(message.rows()))
      links_.dialer().Broadcast(*news);
    return;
  }
  edges_.OnActivity(peer);
  average_.OnActivity(peer);
  evaluation_.OnActivity(peer);
  if (!links_.OnMessage(peer, message)) return;
  switch (message.kind_case()) {
    case v1::PeerMessage::kReady:
      return edges_.OnReady(peer, message.ready().step());
    case v1::PeerMessage::kBegin: {
      const v1::PeerBegin& begin = message.begin();
      const bool expected = average_.is_all_to_all()
                                ? average_.OnAllToAllBegin(peer, begin)
                                : staging_.Expects(peer, begin.step());
      return staging_.OnBegin(peer, begin, expected);
    }
    case v1::PeerMessage::kReceived:
      edges_.OnReceived(peer, message.received().step());
      return average_.OnReceived(peer, message.received().step());
    case v1::PeerMessage::kDecision:
      edges_.OnDecision(peer, message.decision());
      evaluation_.OnDecision(message.decision());
      return average_.OnDecision(message.decision());
    case v1::PeerMessage::kSettle:
      return message.settle().use() == v1::AVERAGE
                 ? average_.OnSummary(message.settle())
                 : edge_ledger_.OnSettle(peer, message.settle());
    case v1::PeerMessage::kLeave:
      edges_.OnLeave(peer);
      return average_.OnLeave(peer);
    default:
      return;  // End, which PayloadEnded reports, or a newer version's kind.
  }
}

void GossipMachine::On(const gossip_event::PayloadEnded& event) {
  const int peer = links_.dialer().PeerOf(event.link);
  if (peer < 0) return;
  if (!event.status.ok()) {
    return links_.Close(peer, absl::StrCat("received invalid model data: ",
                                           event.status.message()));
  }
  if (average_.is_all_to_all() && average_.OnAllToAllPayload(peer)) return;
  if (!staging_.OnPayloadEnded(event.link)) return;
  edges_.OnActivity(peer);
  const v1::PeerUse use = staging_.step().use();
  const bool wanted = use == v1::COPY_MODEL ? copier_.OnPayload()
                      : use == v1::AVERAGE  ? average_.OnRingPayload(peer)
                      : use == v1::EVALUATED_AVERAGE
                          ? evaluation_.OnPayload(peer)
                          : edges_.OnPayload(peer);
  if (!wanted) staging_.set_busy(false);
}

void GossipMachine::On(const gossip_event::Closed& event) {
  links_.OnClosed(event.link, event.why.message());
}

void GossipMachine::OnLinkLost(int peer, uint64_t link, bool was_up) {
  const bool armed = staging_.OnLinkLost(link);
  edges_.OnLinkLost(peer);
  if (was_up) average_.OnLinkLost(peer, armed);
  if (was_up) evaluation_.OnLinkLost(peer);
}

void GossipMachine::On(const gossip_event::Prepared&) {
  prepared_ = true;
  edges_.OnPrepared();
  average_.OnPrepared();
}

void GossipMachine::On(const gossip_event::Trained& event) {
  if (!event.status.ok()) {
    links_.dialer().TellLeaving("local training failed");
    return Exit(event.status);
  }
  if (auto own = weigher_.OnTrained(event, now_)) {
    links_.dialer().Broadcast(*own);
  }
  awaits_weight_ = true;
  MaybeEndTraining();
}

void GossipMachine::MaybeEndTraining() {
  if (!awaits_weight_ || !weigher_.IsReady(now_)) return;
  awaits_weight_ = false;
  const auto weigh = weigher_.Weigh();
  if (!weigh.ok()) return On(gossip_event::Trained{weigh.status()});
  if (*weigh) context_.Emit(**weigh);
  trained_ = true;
  if (options_.trains_first && phase_ == Phase::kRound) {
    context_.Emit(gossip_effect::Prepare{round()});
  }
}

void GossipMachine::On(const gossip_event::Staged&) {
  staging_.set_busy(false);
  if (phase_ != Phase::kCopying || copier_.needed()) return;
  // The others may have advanced while the model was copied.
  rounds_.CatchUp(links_.LatestRound(/*lead=*/0));
  links_.AddPlanned();
  BeginRound();
}

void GossipMachine::On(const gossip_event::Mixed& event) {
  if (!event.status.ok()) return Exit(event.status);
  // If all rounds are averages, a peer that leaves has no gossip round to
  // await.
  leaves_ = departure_.requested() &&
            (averaging_ ? options_.average_every == 1
                        : departure_.OnGossipRoundEnded(edges_.HasDelivered()));
  edges_.End();
  if (!IsEvaluated()) return EndRound();
  const bool alone = epoch_.peers() == 1;
  const bool wanted = options_.settings.evaluates_average();
  if (wanted && !alone && !options_.holds_average) {
    Enter(Phase::kEvaluating);
    prepared_ = false;
    return evaluation_.Begin();
  }
  context_.Emit(
      gossip_effect::EndEvaluation{wanted && (alone || average_.committed())});
  Enter(Phase::kAwaitingVerdict);
}

void GossipMachine::On(const gossip_event::TimerFired& event) {
  bool moved = false;
  for (const auto& [link, chunks] : event.chunks) {
    const int peer = links_.OnChunkCount(link, chunks);
    if (peer < 0) continue;
    moved = true;
    edges_.OnActivity(peer);
    evaluation_.OnActivity(peer);
    if (phase_ == Phase::kCopying) copier_.OnActivity(link);
  }
  average_.OnPoll(moved);
}

void GossipMachine::On(gossip_event::MembershipChanged& event) {
  GossipMembership& next = event.membership;
  shutdown_.OnMembership(epoch_.IsNew(next));
  if (!epoch_.IsNew(next) || left()) return;
  const bool removed = next.self < 0;
  if (phase_ == Phase::kFinishing && !shutdown_.LacksAverage() &&
      (removed || !options_.final_average)) {
    return;  // The new epoch no longer concerns this peer.
  }
  epoch_.Announce(std::move(next));
  if (!removed || departure_.requested()) return;
  links_.dialer().TellLeaving("removed from the list of peers");
  Exit(absl::FailedPreconditionError(absl::StrCat(
      "peer ", names()[epoch_.self()],
      " (this client) was removed from the run: it is not in the new peer "
      "list (version ",
      epoch_.next()->epoch, "); see the coordinator's log for the reason")));
}

// Peers that learn of it in different rounds meet in the final average, which
// is retried until all are there.
void GossipMachine::On(const gossip_event::EndsEarly& event) {
  if (rounds_.IsFinal()) return;
  const bool begun = phase_ == Phase::kRound || phase_ == Phase::kMixing ||
                     phase_ == Phase::kEvaluating ||
                     phase_ == Phase::kAwaitingVerdict;
  rounds_.EndAfter(std::max(event.last_round, begun ? round() : round() - 1));
}

void GossipMachine::On(const gossip_event::StopRequested& event) {
  if (!event.restarts) links_.dialer().TellLeaving(event.reason);
  Exit(absl::OkStatus());
}

// The peer leaves at once if it is asked twice, or has not begun the run.
void GossipMachine::On(const gossip_event::LeaveRequested& event) {
  if (departure_.Request(event.reason) && HasBegun()) return;
  if (phase_ != Phase::kFinishing) departure_.Complete();
  links_.dialer().TellLeaving(departure_.reason());
  Exit(absl::OkStatus());
}

// ------------------------------------------------------------------- phases

void GossipMachine::AdvanceJoining() {
  if (epoch_.next()) ChangeEpoch();
  if (ExitIfRefused()) return;
  if (options_.resumes && now_ >= barrier_.Deadline() && PauseIfTooFew())
    return;
  if (options_.needs_own_state && (options_.joins || barrier_.restarted())) {
    return Exit(absl::FailedPreconditionError(
        "this peer has no checkpoint in common with the others, and without a "
        "coordinator gradient_tracking and d2 would then converge to a wrong "
        "model; start a new run, or use a coordinator or d_sgd"));
  }
  if (!barrier_.Pass()) return;
  links_.dialer().BeginRun();
  // A peer that restarts while the others continue is like one that joins.
  if (barrier_.restarted()) {
    average_ledger_.OnRestart();
    // A neighbour that does not wait for this peer is done with it in its
    // round.
    rounds_.CatchUp(links_.LatestRound(/*lead=*/1));
    copier_.OnRestart();
    links_.AddPlanned();
  }
  if (options_.resumes && !options_.final_average && round() > rounds()) {
    return Finish(/*leaves_early=*/false);
  }
  BeginRound();
}

// A peer that reaches nobody may be the one that is cut off. Alone, it would
// run ahead of all others, so it waits for a while.
void GossipMachine::AdvanceBetweenRounds() {
  if (ExitIfRefused()) return;
  if (PauseIfTooFew()) {
    if (departure_.requested()) return Finish(/*leaves_early=*/true);
    return copier_.Serve(edges_);
  }
  bool connected = links_.all().empty() || epoch_.next().has_value();
  bool all_gone = true;
  for (const auto& [peer, n] : links_.all()) {
    if (n.optional) continue;
    connected |= n.up && !n.left;
    all_gone &= n.left || n.refused;
  }
  if (connected) alone_ = false;
  alone_ |= now_ >= phase_since_ + context_.absence_timeout();
  if (connected) return BeginRound();
  if (!all_gone && !alone_) return;
  // There is nobody to whom a peer that leaves could hand over.
  if (departure_.requested()) return Finish(/*leaves_early=*/true);
  BeginRound();
}

void GossipMachine::AdvanceCopying() {
  if (!copier_.needed()) return;  // The model has arrived and is being applied.
  if (epoch_.next()) {
    // The neighbour that was asked would hang up sooner or later.
    ChangeEpoch();
    staging_.set_busy(false);
    copier_.Begin();
  }
  if (absl::Status status = copier_.Advance(); !status.ok()) Exit(status);
}

void GossipMachine::AdvanceRound() {
  MaybeEndTraining();
  copier_.Serve(edges_);
  average_.Advance(prepared_);
  if (!prepared_) return;
  edges_.Advance();
  if (staging_.busy() || !trained_ || !TransfersDone()) return;
  Enter(Phase::kMixing);
  context_.Emit(gossip_effect::Mix{round()});
}

void GossipMachine::AdvanceEvaluating() {
  if (prepared_ && evaluation_.Advance()) Enter(Phase::kAwaitingVerdict);
}

void GossipMachine::AdvanceAwaitingVerdict() {
  if (staging_.busy()) return;  // A cancelled sum may still be added to.
  if (options_.settings.awaits_verdicts() && verdict_.round < round() &&
      !departure_.requested()) {
    return copier_.Serve(edges_);
  }
  if (options_.settings.keeps_best() && verdict_.best_round == round()) {
    context_.Emit(gossip_effect::KeepBest{round()});
  }
  EndRound();
}

void GossipMachine::AdvanceFinishing() {
  // In a new epoch, the remaining peers repeat a final average that failed. If
  // it succeeded, the new links inform the peers that are in doubt about it.
  if (epoch_.next() && epoch_.next()->self >= 0) {
    ChangeEpoch();
    if (shutdown_.LacksAverage()) {
      shutdown_.Reopen();
      return BeginRound();
    }
  }
  ApplySettlements();
  if (!shutdown_.IsRetrying()) {
    if (shutdown_.Advance()) Exit(absl::OkStatus());
  } else if (const std::optional<int64_t> retry = shutdown_.RetryRound()) {
    rounds_.SkipTo(*retry);
    BeginRound();
  }
}

// -------------------------------------------------------------- transitions

void GossipMachine::Enter(Phase phase) {
  phase_ = phase;
  too_few_ = false;
  phase_since_ = now_;
}

void GossipMachine::BeginRound() {
  if (epoch_.NextIsDue(rounds_)) {
    // If this peer is not in it, the others already know that it leaves.
    if (epoch_.next()->self < 0) return Finish(/*leaves_early=*/true);
    ChangeEpoch();
  }
  if (copier_.needed() && epoch_.peers() > 1) {
    Enter(Phase::kCopying);
    return copier_.Begin();
  }
  Enter(Phase::kRound);
  ApplySettlements();
  attendance_.OnRoundBegun();
  prepared_ = trained_ = false;
  if (rounds_.HasSkipped() && !rounds_.IsFinal()) edges_.CancelSkippedRounds();
  averaging_ = rounds_.IsAverage();
  if (!averaging_) departure_.OnGossipRoundBegun();
  const bool hands_over = departure_.attempting() && options_.flows;
  averaging_ ? average_.Begin() : edges_.Begin(hands_over);
  if (rounds_.IsFinal() || hands_over) {
    trained_ = true;
    return context_.Emit(gossip_effect::Prepare{round(), /*plain=*/true});
  }
  context_.Emit(gossip_effect::Train{round()});
  if (!options_.trains_first) context_.Emit(gossip_effect::Prepare{round()});
}

void GossipMachine::EndRound() {
  // If a neighbour has saved an exchange that is in doubt here, or this peer
  // has handed over its share, the checkpoints would not form a cut.
  bool savable = !departure_.requested() && doubt(-1) != round();
  for (const auto& [peer, n] : links_.all()) savable &= doubt(peer) != round();
  if (lost_edges() > 0) ballot_.HoldCut();
  ballot_.OnRoundEnded(savable);
  rounds_.CompleteRound();
  links_.AddPlanned();
  if (round() > rounds_.last()) return Finish(/*leaves_early=*/false);
  if (leaves_) return Finish(/*leaves_early=*/true);
  Enter(Phase::kBetweenRounds);
}

// Runs between rounds. All links are dialled again, because the indices
// determine who dials and who decides. Doubts about a peer that stays remain
// open; those about one that is gone are written off.
void GossipMachine::ChangeEpoch() {
  ApplySettlements();
  gossip_effect::ChangeEpoch change = epoch_.Advance(round());
  average_ledger_.OnNewEpoch();
  for (const auto& [peer, n] : links_.all()) {
    if (n.link != 0) context_.Emit(gossip_effect::HangUp{n.link});
    if (change.index[peer] < 0 && edge_ledger_.WriteOff(peer)) {
      ApplySettlements();
    }
  }
  edge_ledger_.Renumber(change.index);
  links_.Renumber(change.index,
                  [this](int peer) { return edge_ledger_.HasHistory(peer); });
  edges_.OnNewEpoch();
  weigher_.Renumber(change);
  ballot_.OnNewEpoch(absl::c_linear_search(change.index, -1) ||
                     absl::c_linear_search(change.begins_anew, true));
  staging_.Disarm();
  alone_ = false;
  context_.Emit(std::move(change));
  context_.Log(
      LogLevel::kInfo,
      absl::StrCat("round ", round(), " uses a new peer list (version ",
                   epoch(), "): ", epoch_.peers(), " peers"));
  links_.dialer().DialDue(now_);
}

void GossipMachine::ApplySettlements() {
  // After the final average all peers have one model, which must not change.
  edge_ledger_.ApplySettlements(/*discard=*/average_ledger_.HasFinalAverage());
  average_ledger_.ApplySettlement();
}

void GossipMachine::Finish(bool leaves_early) {
  if (leaves_early) departure_.Complete();
  Enter(Phase::kFinishing);
  shutdown_.Begin();
}

// Exits if the wait for links has lasted an edge timeout, and every neighbour's
// last answer was a permanent refusal.
bool GossipMachine::ExitIfRefused() {
  if (now_ < phase_since_ + options_.edge_timeout) return false;
  const absl::Status refused = links_.dialer().RefusedByAll();
  if (!refused.ok()) Exit(refused);
  return !refused.ok();
}

// Returns whether the peer has to wait because too few others remain. The
// coordinator announces no peer list that is below the minimum.
bool GossipMachine::PauseIfTooFew() {
  const bool too_few =
      !rounds_.IsFinal() &&
      (minimum_.paused || (minimum_.peers > 1 && !epoch_.next() &&
                           links_.MostReachable() < minimum_.peers));
  if (too_few && !too_few_) {
    context_.Log(
        LogLevel::kWarning,
        absl::StrCat(
            "pausing before round ", round(),
            minimum_.paused
                ? ", while the coordinator waits for other peers"
                : absl::StrCat(
                      " until at least ", minimum_.peers,
                      " peers are reachable (cohort.min_to_continue)")));
  }
  return too_few_ = too_few;
}

void GossipMachine::Exit(absl::Status status) {
  Enter(Phase::kOver);
  context_.Emit(gossip_effect::Exit{std::move(status)});
}

// ------------------------------------------------------------------- timers

void GossipMachine::ReportWaiting() {
  if (phase_ == Phase::kOver || now_ < next_report_) return;
  next_report_ = now_ + Dialer::kReportEvery;
  if (IsWaitingForLinks()) {
    context_.Log(LogLevel::kInfo, links_.dialer().Waiting());
  } else if (phase_ == Phase::kAwaitingVerdict &&
             now_ >= phase_since_ + Dialer::kReportEvery) {
    context_.Log(LogLevel::kInfo,
                 absl::StrCat("waiting for the coordinator to judge round ",
                              round(), " (stop or checkpoints.best)"));
  } else if (IsTransferring() && barrier_.InGracePeriod() && !TransfersDone()) {
    context_.Log(LogLevel::kInfo,
                 "waiting for neighbours to start the first round; they are "
                 "still waiting for other peers");
  }
}

absl::Time GossipMachine::NextWakeUp() const {
  if (phase_ == Phase::kOver) return absl::InfiniteFuture();
  absl::Time at = std::min(links_.dialer().WakeAt(), ballot_.WakeAt());
  if (awaits_weight_) at = std::min(at, weigher_.WakeAt(now_));
  if (too_few_ || phase_ == Phase::kAwaitingVerdict) {
    at = std::min(at, next_report_);
  } else if (phase_ == Phase::kEvaluating) {
    if (prepared_) at = std::min(at, evaluation_.Deadline());
  } else if (phase_ == Phase::kJoining) {
    at = std::min({at, barrier_.Deadline(), next_report_});
    const absl::Time refusal_check = phase_since_ + options_.edge_timeout;
    if (now_ < refusal_check) at = std::min(at, refusal_check);
  } else if (phase_ == Phase::kBetweenRounds) {
    at =
        std::min({at, phase_since_ + context_.absence_timeout(), next_report_});
  } else if (phase_ == Phase::kCopying) {
    at = std::min(at, copier_.WakeAt());
  } else if (phase_ == Phase::kFinishing) {
    at = std::min(at, shutdown_.WakeAt());
  } else if (IsTransferring()) {
    at = std::min({at, edges_.Deadline(), average_.WakeAt()});
  }
  if (barrier_.InGracePeriod()) {
    at = std::min({at, barrier_.GraceEnd(), next_report_});
  }
  return at;
}

}  // namespace parley
