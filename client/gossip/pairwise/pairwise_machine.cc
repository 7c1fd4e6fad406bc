#include "client/gossip/pairwise/pairwise_machine.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace parley {

using pairwise_parts::PairwiseEnd;
using pairwise_parts::PairwiseLinks;

PairwiseMachine::PairwiseMachine(GossipMachineOptions options,
                                 std::shared_ptr<EdgePlan> plan, uint64_t seed,
                                 Rng jitter)
    : options_(std::move(options)),
      seed_(seed),
      links_(&context_, *plan, jitter,
             [this](int peer) { exchange_.OnLinkLost(peer); }) {
  PARLEY_CHECK(context_.peers() == plan->peers());
  PARLEY_CHECK(plan->schedule().symmetric() && plan->schedule().period() == 1);
}

std::vector<GossipEffect> PairwiseMachine::Step(GossipEvent event,
                                                absl::Time now) {
  if (phase_ == Phase::kOver) return {};
  now_ = now;
  std::visit([this](auto& e) { On(e); }, event);
  const auto is_running = [this] {
    return phase_ != Phase::kNew && phase_ != Phase::kOver;
  };
  if (is_running()) {
    links_.dialer().CheckDeadlines(now_);
    exchange_.CheckDeadlines();
    links_.dialer().DialDue(now_);
  }
  // One step may pass through several phases, in this order.
  if (phase_ == Phase::kJoining) AdvanceJoining();
  if (phase_ == Phase::kSteps) AdvanceSteps();
  if (phase_ == Phase::kSteps) lead_.Announce();
  if (is_running() && !copier_.is_needed() && !end_.has_all_votes())
    exchange_.Advance();
  if (phase_ == Phase::kAnswering && !exchange_.is_busy()) AdvanceAnswering();
  wake_at_ = NextWakeUp();
  return std::exchange(effects_, {});
}

void PairwiseMachine::On(const gossip_event::Started&) {
  if (phase_ != Phase::kNew) return;
  phase_ = Phase::kJoining;
  phase_since_ = now_;
  next_report_ = now_ + PairwiseLinks::Dialer::kReportEvery;
  for (auto& [peer, n] : links_.all()) n.since = now_;
}

void PairwiseMachine::On(const gossip_event::Accepted& event) {
  links_.dialer().Accept(event.link, event.certificate_name, now_);
}

void PairwiseMachine::On(const gossip_event::Received& event) {
  if (const v1::PeerHello* hello = HelloIn(event.message))
    return OnHello(event.link, *hello);
  const int peer = links_.dialer().PeerOf(event.link);
  if (peer >= 0) return OnMessage(peer, event.message);
  links_.dialer().OnEarly(event.link, event.message);
}

void PairwiseMachine::OnHello(uint64_t link, const v1::PeerHello& hello) {
  PairwiseLinks::Dialer& dialer = links_.dialer();
  // The machine of the final average dials such links again.
  if (hello.average_only()) return dialer.Drop(link);
  if (!dialer.Fits(link, hello)) return;
  if (hello.round() > options_.rounds) {
    end_.OnAverageBegun();
    return dialer.Drop(link);
  }
  const int peer = hello.index();
  if (!links_.all().contains(peer)) {
    return dialer.Refuse(link, "the peers are not neighbours in the topology",
                         /*retry=*/false);
  }
  dialer.Take(link, hello, now_);
  exchange_.OnLinkUp(peer, hello.incarnation());
  pairwise_parts::Neighbour& n = links_.Get(peer);
  if (std::exchange(n.incarnation, hello.incarnation()) != hello.incarnation())
    n.done = false;
  n.heard = now_;
  n.chunks = 0;
  n.step = hello.round();
  if (phase_ == Phase::kAnswering && !leaving_)
    links_.SendPairing(peer, v1::PeerPairing::DONE);
  end_.OnLinkUp(peer);
  if (auto rows = weigher_.All()) links_.Send(peer, *std::move(rows));
  saw_start_ |= hello.round() <= 1;
  if (phase_ != Phase::kJoining || hello.round() <= 1) return;
  is_late_ = true;
  // A peer that was there at the start makes all its steps.
  if ((step_ > 1 && options_.resumes) || saw_start_) return;
  // Without a checkpoint, the peer continues where the others are.
  step_ = std::clamp(hello.round(), step_, options_.rounds);
  if (!exchange_.is_busy()) copier_.AddSource(peer);
}

void PairwiseMachine::OnMessage(int peer, const v1::PeerMessage& message) {
  links_.Get(peer).heard = now_;
  if (copier_.OnMessage(peer, message)) return;
  if (phase_ == Phase::kJoining &&
      (message.has_ready() || message.has_pairing()))
    others_began_ = std::min(others_began_, now_);
  exchange_.OnMessage(peer, message);
  if (message.has_ballot()) {
    end_.OnBallot(message.ballot());
  } else if (message.pairing().kind() == v1::PeerPairing::STEP) {
    links_.Get(peer).step = message.pairing().step();
  } else if (message.has_rows()) {
    if (auto news = weigher_.Merge(message.rows()))
      links_.dialer().Broadcast(*news);
  } else if (message.has_leave()) {
    links_.Get(peer).left = true;
    links_.Close(peer, message.leave().reason());
  } else if (message.has_goodbye()) {
    links_.Close(peer, message.goodbye().reason());
  }
}

void PairwiseMachine::On(const gossip_event::PayloadEnded& event) {
  const int peer = links_.dialer().PeerOf(event.link);
  if (peer < 0) return;
  if (!event.status.ok()) {
    return links_.Close(peer, absl::StrCat("received invalid model data: ",
                                           event.status.message()));
  }
  links_.Get(peer).heard = now_;
  if (!copier_.OnPayload(peer)) exchange_.OnPayload(peer);
}

void PairwiseMachine::On(const gossip_event::Trained& event) {
  if (!event.status.ok()) return Exit("local training failed", event.status);
  trained_ = true;
  if (auto own = weigher_.OnTrained(event, now_))
    links_.dialer().Broadcast(*own);
}

void PairwiseMachine::On(const gossip_event::Saved& event) {
  if (!event.failed) pace_.OnSaved(event);
  save_at_ = now_ + pace_.interval();
  context_.Emit(gossip_effect::Prune{event.round, event.round});
}

void PairwiseMachine::On(const gossip_event::Mixed& event) {
  if (!event.status.ok()) return Exit("the model diverged", event.status);
  mixing_ = false;
  exchange_.OnStepEnded();
  MaybeSave();
  ++step_;
  between_steps_ = true;
}

void PairwiseMachine::On(const gossip_event::TimerFired& event) {
  for (const auto& [link, chunks] : event.chunks) {
    const int peer = links_.dialer().PeerOf(link);
    if (peer < 0 || std::exchange(links_.Get(peer).chunks, chunks) == chunks)
      continue;
    copier_.OnActivity(peer);
    exchange_.OnActivity(peer);
  }
}

// The peer first ends its current step and settles its doubts, unless it is
// asked twice.
void PairwiseMachine::On(const gossip_event::LeaveRequested& event) {
  if (phase_ < Phase::kSteps || leaving_) return Exit(event.reason);
  leaving_ = event.reason;
}

// A peer that is late, or finds that others have begun, waits neither for dead
// peers nor for those that are done.
absl::Time PairwiseMachine::BeginsBy() const {
  if (end_.has_all_votes()) return absl::InfinitePast();
  const absl::Duration absence =
      gossip_parts::kAbsenceTimeouts * options_.edge_timeout;
  const absl::Duration wait =
      is_late_ ? std::min(options_.start_wait, absence) : options_.start_wait;
  return links_.dialer().BeginsBy(
      std::min(phase_since_ + wait, others_began_ + absence), absence);
}

void PairwiseMachine::AdvanceJoining() {
  absl::Status status = copier_.Advance();
  if (now_ >= phase_since_ + options_.edge_timeout)
    status.Update(links_.dialer().RefusedByAll());
  // The initial model must not become a part of the result.
  if (end_.has_all_votes() && (step_ == 1 || copier_.is_needed())) {
    status.Update(
        absl::UnavailableError("cannot join the run: the other peers are "
                               "computing its final average"));
  }
  if (!status.ok()) return Exit("cannot join the run", status);
  if (now_ >= next_report_) {
    next_report_ = now_ + PairwiseLinks::Dialer::kReportEvery;
    context_.Emit(
        gossip_effect::Say{LogLevel::kInfo, links_.dialer().Waiting()});
  }
  if (now_ < BeginsBy() || copier_.is_needed()) return;
  links_.dialer().BeginRun();
  phase_ = Phase::kSteps;
  phase_since_ = now_;
  save_at_ = now_ + pace_.interval();
  between_steps_ = true;
}

void PairwiseMachine::AdvanceSteps() {
  if (between_steps_) return BeginNextStep();
  if (!trained_ || exchange_.is_wanted() || mixing_ || !weigher_.IsReady(now_))
    return;
  const auto weigh = weigher_.Weigh();
  if (!weigh.ok()) return On(gossip_event::Trained{weigh.status()});
  mixing_ = true;
  if (*weigh) context_.Emit(**weigh);
  context_.Emit(gossip_effect::Mix{step_});
}

void PairwiseMachine::BeginNextStep() {
  // If all have voted, this peer has done so before it restarted.
  if (step_ > options_.rounds || leaving_ || ends_early_ ||
      end_.has_all_votes()) {
    end_.Begin(now_ - phase_since_);
    phase_ = Phase::kAnswering;
    if (leaving_) return;
    for (const auto& [peer, n] : links_.all())
      links_.SendPairing(peer, v1::PeerPairing::DONE);
    return;
  }
  // After a restart, the slow neighbours cannot finish a step before this peer
  // has begun one.
  if (HasTooFewPeers() || (weigher_.has_trained() && lead_.IsAhead())) return;
  between_steps_ = trained_ = false;
  context_.Emit(gossip_effect::Train{step_});
  if (const std::optional<int> peer = DrawNeighbour()) exchange_.Want(*peer);
}

bool PairwiseMachine::HasTooFewPeers() const {
  const auto gone = absl::c_count_if(links_.all(), [this](const auto& entry) {
    return links_.IsGone(entry.second, 0) && !entry.second.done;
  });
  const bool isolated = gone == std::ssize(links_.all());
  return minimum_.paused ||
         (isolated ? 1 : context_.peers() - gone) < minimum_.peers;
}

// Draws evenly among the graph's neighbours, and again if that one is gone.
std::optional<int> PairwiseMachine::DrawNeighbour() const {
  std::vector<int> all, present;
  for (const auto& [peer, n] : links_.all()) {
    if (!n.drawn) continue;
    all.push_back(peer);
    if (!links_.IsGone(n, 1)) present.push_back(peer);
  }
  if (present.empty()) return std::nullopt;
  Rng rng(seed_, options_.hello.name(), step_, "pair");
  const int drawn = all[rng.Below(all.size())];
  if (absl::c_linear_search(present, drawn)) return drawn;
  return present[rng.Below(present.size())];
}

// Each peer saves by itself, because no cut through their steps is consistent.
void PairwiseMachine::MaybeSave() {
  const v1::PeerSettings& settings = options_.settings;
  const int64_t every = settings.checkpoint_every();
  const bool due = settings.has_checkpoint_every()
                       ? every > 0 && step_ % every == 0 &&
                             save_at_ != absl::InfiniteFuture()
                       : now_ >= save_at_;
  // A peer that is about to pause may be stopped before its next step.
  const bool last =
      step_ == options_.rounds || ends_early_ || leaving_ || HasTooFewPeers();
  if (!options_.saves || (!due && !last)) return;
  save_at_ = absl::InfiniteFuture();
  context_.Emit(gossip_effect::Save{step_});
}

void PairwiseMachine::AdvanceAnswering() {
  if (leaving_) {
    if (end_.MayLeave()) Exit(*leaving_);
    return;
  }
  const PairwiseEnd::Outcome outcome = end_.Advance();
  if (outcome == PairwiseEnd::Outcome::kExit) {
    Exit("completed all rounds", absl::OkStatus(), /*completed=*/true);
  } else if (outcome == PairwiseEnd::Outcome::kAverage) {
    phase_ = Phase::kOver;
    averages_ = true;
  }
}

void PairwiseMachine::Exit(absl::string_view reason, absl::Status status,
                           bool completed) {
  links_.dialer().TellLeaving(reason, completed);
  phase_ = Phase::kOver;
  context_.Emit(gossip_effect::Exit{std::move(status)});
}

int64_t PairwiseMachine::committed(int peer) const {
  const auto it = links_.all().find(peer);
  return it == links_.all().end() ? 0 : it->second.committed;
}

std::optional<int64_t> PairwiseMachine::doubt(int peer) const {
  const auto it = links_.all().find(peer);
  if (it == links_.all().end() || !it->second.doubt) return std::nullopt;
  return it->second.doubt->step.round();
}

absl::Time PairwiseMachine::NextWakeUp() const {
  absl::Time next = absl::InfiniteFuture();
  if (phase_ == Phase::kOver) return next;
  const auto consider = [&](absl::Time at) {
    if (at > now_) next = std::min(next, at);
  };
  consider(links_.dialer().WakeAt());
  consider(weigher_.WakeAt(now_));
  consider(exchange_.WakeAt());
  if (phase_ == Phase::kSteps) consider(lead_.WakeAt());
  if (phase_ == Phase::kAnswering) consider(end_.WakeAt());
  if (phase_ == Phase::kJoining) {
    consider(phase_since_ + options_.edge_timeout);
    consider(BeginsBy());
    consider(copier_.WakeAt());
    consider(next_report_);
  }
  return next;
}

}  // namespace parley
