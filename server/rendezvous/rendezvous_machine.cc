#include "server/rendezvous/rendezvous_machine.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "server/rendezvous/gossip_end.h"
#include "server/rendezvous/machine/end_watch.h"
#include "server/rendezvous/machine/peer_desk.h"
#include "server/rendezvous/machine/status_writer.h"
#include "server/rendezvous/peer_report_check.h"
#include "server/run/farewell.h"

namespace parley {

// Routes events to the parts in machine/. After each event they derive, in this
// order, who is connected, who the members are, which rounds are complete and
// whether the run is over. Only then is anything published.
class RendezvousMachine::Impl {
 public:
  explicit Impl(RendezvousMachineOptions options)
      : state_(std::move(options)) {}

  std::vector<RendezvousEffect> Step(RendezvousEvent event, absl::Time now);
  void Rejudge(absl::FunctionRef<void(const TakeRound&)> read) {
    recorder_.Rejudge(read);
  }

 private:
  void On(event::SessionOpened& e) { state_.reception.Open(e); }
  void On(event::MessageReceived& e);
  void On(event::SessionClosed& e) { state_.reception.Forget(e.session); }
  void On(event::TimerFired&) {}
  void On(event::MisfitNoted& e) {
    state_.registry.misfits().Add(e.client, e.reason, /*asked=*/false);
  }
  void On(event::RunWritten& e);
  void On(event::StopRequested& e);

  // These return why the message is invalid.
  absl::Status OnMessage(const Client& client, const v1::ClientMessage& message,
                         SessionId id);
  absl::Status OnHeartbeat(const Client& client,
                           const v1::Heartbeat& heartbeat);
  absl::Status OnDone(const Client& client, const v1::PeerDone& done);

  void Reconcile();
  void WatchProgress();
  void ReconnectPeers();
  void EndRun();
  void SetTimer();

  rendezvous_parts::RunState state_;
  rendezvous_parts::MembershipPublisher publisher_{&state_};
  rendezvous_parts::PeerDesk desk_{&state_, &publisher_};
  rendezvous_parts::RoundRecorder recorder_{&state_};
  ResultCollector result_{static_cast<uint64_t>(state_.options.spec.bytes()),
                          &state_.peers, &state_.registry, &state_.reception,
                          &state_.out};
  rendezvous_parts::MembershipKeeper keeper_{&state_, &recorder_, &result_};
  rendezvous_parts::EndWatch end_watch_{&state_, &result_};
  rendezvous_parts::StatusWriter status_{&state_, &keeper_};

  bool has_stepped_ = false;
  bool trains_ = false;   // The peers could train after the previous step.
  bool ended_ = false;    // EndRun has been emitted.
  bool resumes_ = false;  // The run was stopped in order to be resumed.
  absl::Time timer_ = absl::InfiniteFuture();
};

std::vector<RendezvousEffect> RendezvousMachine::Impl::Step(
    RendezvousEvent event, absl::Time now) {
  if (trains_ && now > state_.now()) recorder_.PassTime(now - state_.now());
  state_.out.now = std::max(state_.now(), now);
  if (!std::exchange(has_stepped_, true))
    recorder_.Restart(state_.options.told_rounds);
  std::visit([&](auto& e) { On(e); }, event);
  if (ended_) {
    if (state_.reception.TakeDeserted()) state_.out.Add(effect::Dismissed{});
    return state_.out.Take();
  }
  if (const auto& ended = state_.options.ended; ended && !state_.end)
    state_.end = {ended->state(), ended->detail()};
  if (state_.now() >= timer_) timer_ = absl::InfiniteFuture();
  Reconcile();
  if (state_.end) {
    EndRun();
  } else {
    status_.Report();
    // Repeating it keeps paused peers from giving up on the final average.
    if (status_.ReportWaiting() && !state_.pause.empty()) publisher_.Repeat();
    publisher_.Publish();
    if (state_.peers.begun() && !keeper_.will_repeat())
      recorder_.SendVerdicts();
    SetTimer();
  }
  return state_.out.Take();
}

void RendezvousMachine::Impl::Reconcile() {
  desk_.Expire();
  Misfits& misfits = state_.registry.misfits();
  misfits.Look(state_.registry.size(), state_.now());
  if (status_.NobodyFits() && state_.now() >= misfits.gives_up_at())
    state_.end = {v1::FAILED, misfits.Text()};
  if (!state_.end && !state_.peers.begun()) {
    const int peers = state_.peers.peers();
    if (auto why = misfits.WhyTooFew(state_.registry.size(), peers, peers))
      state_.end = {v1::FAILED, *std::move(why)};
  }
  keeper_.BeginIfReady();
  if (!state_.end) {
    desk_.AnswerSurplus();
    keeper_.BeginIfReady();
  }
  if (!state_.peers.begun()) return;
  if (state_.end) return recorder_.WriteRounds();
  desk_.UpdateConnections();
  keeper_.Reconcile();
  trains_ = state_.pause.empty() &&
            absl::c_any_of(state_.peers.entries(), [](const PeerEntry& entry) {
              return entry.connected && !entry.lost;
            });
  if (trains_) recorder_.ShortenIfOutOfTime();
  recorder_.WriteRounds();
  if (!state_.end) end_watch_.EndIfDiverged();
  if (!state_.end && !keeper_.will_repeat())
    end_watch_.EndIfDone(recorder_.judged());
  if (!state_.end) end_watch_.EndIfModelIsGone(keeper_.resumes_soon());
  if (!state_.end) WatchProgress();
}

void RendezvousMachine::Impl::WatchProgress() {
  ProgressWatch& watch = state_.watch;
  const absl::Time now = state_.now();
  watch.OnPosition(state_.ledger.told() + state_.peers.done(), now);
  if (state_.HasTimedPause()) watch.OnWork(now);
  const ProgressWatch::Action action = watch.Poll(now);
  const bool is_paused = !state_.pause.empty();
  if (action == ProgressWatch::Action::kGiveUp ||
      (is_paused && watch.IsOverdue(now) && keeper_.LacksPeers())) {
    state_.end = {v1::FAILED,
                  absl::StrCat(watch.Describe(now),
                               " (limits.unfit_seconds): ", status_.WaitsFor(),
                               "; continue it with --resume")};
    return;
  }
  // A pause names the missing peers itself, and only their return can end it.
  if (is_paused || action == ProgressWatch::Action::kNone) return;
  state_.out.Warn(absl::StrCat(watch.Describe(now), ": ", status_.WaitsFor()));
  if (action == ProgressWatch::Action::kRemind) return publisher_.Repeat();
  if (keeper_.GoBack()) return;
  if (NoneHasAverage(state_.peers) || !watch.steps_aside())
    return ReconnectPeers();
  // The result exists, and those who still wait for it have no way to get it.
  for (const PeerEntry& entry : state_.peers.entries()) {
    if (entry.done || entry.lost) continue;
    state_.peers.Lose(entry.name, "missed the end of the run", now);
  }
}

// A new session repeats all that either side may have missed.
void RendezvousMachine::Impl::ReconnectPeers() {
  for (const PeerEntry& entry : state_.peers.entries()) {
    const Client* const client = state_.registry.Find(entry.name);
    if (client == nullptr || entry.done) continue;
    state_.reception.End(client->session,
                         absl::UnavailableError("the run makes no progress"));
  }
}

// The peers end after a common round and average, unless this is a second
// request or the coordinator is about to be restarted.
void RendezvousMachine::Impl::On(event::StopRequested& e) {
  if (ended_) return state_.reception.Hurry();
  const PeerTable& peers = state_.peers;
  const bool is_second = std::exchange(state_.asked_to_stop, true);
  // A run that has stepped aside would not get to its average either.
  const bool is_stuck = state_.watch.steps_aside() && state_.pause.empty();
  if (e.resumes || e.state != v1::STOPPED || !peers.begun()) {
    state_.end = {e.state, e.reason};
    resumes_ = e.resumes;
    return;
  }
  if (peers.notes().stopped() && !is_second) return;  // It was inherited.
  const bool has_model = peers.done() > 0 || peers.AnyHasModel();
  if (is_second || is_stuck || !has_model) {
    state_.end = {v1::STOPPED,
                  e.reason + (peers.done() > 0 ? "" : kNoAverageNote)};
    return;
  }
  // Too few peers pause by themselves, before the others count as lost.
  const auto present = absl::c_count_if(peers.entries(), [](const auto& peer) {
    return peer.connected && !peer.lost;
  });
  const bool trains =
      state_.pause.empty() && present >= state_.Settings().minimum_peers();
  // A run that has got to its target is about to finish, and must not go on
  // beyond it when it is resumed.
  if (trains && peers.last_round() > 0 &&
      state_.LatestRound() >= peers.last_round()) {
    return;
  }
  const int64_t last = trains ? recorder_.SoonestLastRound()
                              : std::max<int64_t>(state_.LatestRound(), 1);
  recorder_.Shorten(std::min(last, state_.LastRound()), e.reason,
                    /*stopped=*/true);
}

void RendezvousMachine::Impl::On(event::MessageReceived& e) {
  if (!ended_) desk_.AnswerSurplus(e.session);
  const auto [session, heard] = state_.reception.Hear(e);
  if (session == nullptr) return;
  const v1::ClientMessage& message = e.message;
  if (heard == nullptr)
    desk_.OnRegister(e.session, *session, message.register_());
  const Client* const client =
      heard != nullptr ? heard
                       : state_.registry.Find(message.register_().name());
  if (message.has_notice() && client != nullptr && client->session == e.session)
    status_.OnNotice(client->name, message.notice());
  if (heard == nullptr || (ended_ && !message.has_leave())) return;
  if (const absl::Status valid = OnMessage(*client, message, e.session);
      !valid.ok()) {
    state_.reception.Strike(e.session, *session, Printable(valid.message()));
  }
}

absl::Status RendezvousMachine::Impl::OnMessage(
    const Client& client, const v1::ClientMessage& message, SessionId id) {
  PeerEntry* const peer = state_.peers.Find(client.name);
  if (peer != nullptr && !state_.peers.Waits(peer->name))
    peer->heard_at = state_.now();
  if (message.has_heartbeat()) return OnHeartbeat(client, message.heartbeat());
  if (message.has_leave()) {
    desk_.OnLeave(id, std::string(client.name), message.leave());
    return absl::OkStatus();
  }
  if (message.has_result_piece()) {
    state_.watch.OnWork(state_.now());
    result_.OnPiece(client.name, message.result_piece());
    return absl::OkStatus();
  }
  if (!message.has_peer_reports() && !message.has_peer_done())
    return absl::InvalidArgumentError("its type is not used in a gossip run");
  if (!state_.peers.begun())
    return absl::InvalidArgumentError("the run has not started");
  if (message.has_peer_done()) return OnDone(client, message.peer_done());
  desk_.OnReported(client.name);
  PARLEY_RETURN_IF_ERROR(
      recorder_.OnReports(id, client.name, message.peer_reports()));
  keeper_.OnReports(client.name, message.peer_reports());
  return absl::OkStatus();
}

absl::Status RendezvousMachine::Impl::OnHeartbeat(
    const Client& client, const v1::Heartbeat& heartbeat) {
  if (heartbeat.working()) state_.watch.OnWork(state_.now());
  if (!heartbeat.has_peer_status()) {
    if (state_.config().has_loop()) desk_.OnLoopHeartbeat(client, heartbeat);
  } else if (PeerEntry* const peer = state_.peers.Find(client.name)) {
    PARLEY_RETURN_IF_ERROR(CheckPeerStatus(heartbeat.peer_status()));
    peer->status = heartbeat.peer_status();
  }
  return absl::OkStatus();
}

absl::Status RendezvousMachine::Impl::OnDone(const Client& client,
                                             const v1::PeerDone& done) {
  PARLEY_RETURN_IF_ERROR(CheckPeerDone(done));
  const int index = state_.peers.IndexOf(client.name);
  if (index < 0) return absl::OkStatus();
  PeerEntry& entry = state_.peers.entries()[index];
  // A peer that was dropped or sent back has ended without the others.
  if (entry.lost || (done.has_since() && done.since() != entry.since))
    return absl::OkStatus();
  if (entry.has_model()) {
    entry.done = done;
  } else {
    const SessionId session = client.session;
    desk_.Lose(entry.name, "finished without ever receiving the model");
    state_.reception.End(session, absl::OkStatus());
  }
  return absl::OkStatus();
}

void RendezvousMachine::Impl::EndRun() {
  recorder_.WriteLastRound();
  status_.Report();
  ended_ = true;
  // A run that is resumed goes on beyond the round at which it was stopped.
  if (state_.peers.notes().stopped() && !resumes_) {
    state_.peers.EndAfter(0);
    state_.peers.RestoreFirstMembers();
  }
  publisher_.Record();
  const auto& [end_state, reason] = *state_.end;
  state_.out.Say(
      absl::StrCat("the run ended: ", reason),
      end_state == v1::FINISHED ? LogLevel::kInfo : LogLevel::kWarning);
  state_.reception.HoldBack();
  state_.out.Add(effect::SetTimer{absl::InfiniteFuture()});
  state_.out.Add(effect::EndRun{
      end_state, reason,
      state_.diverged.empty() ? v1::Cause::OTHER : v1::Cause::DIVERGED});
}

void RendezvousMachine::Impl::On(event::RunWritten& e) {
  v1::Goodbye goodbye = FarewellOf(e.state, e.cause, resumes_);
  // Each peer has to know if its model is not the common one.
  if (e.state == v1::FAILED && ModelsOf(state_.peers) > 1)
    goodbye.set_reason(SayModels(state_.peers));
  if (e.state == v1::FINISHED) goodbye.set_final_model(v1::Goodbye::OFFERED);
  goodbye.set_model_warnings(e.model_warnings);
  // Whoever is away goes on by itself.
  Reception& reception = state_.reception;
  reception.Close(std::move(goodbye),
                  {.time = {}, .delivers = state_.options.awaits_downloads});
  if (reception.Delivers())
    state_.out.Add(effect::SetTimer{reception.linger_until()});
}

void RendezvousMachine::Impl::SetTimer() {
  absl::Time next =
      std::min({status_.wake_at(), desk_.wake_at(), keeper_.wake_at()});
  for (const absl::Time at : {result_.wake_at(), recorder_.out_of_time_at()}) {
    if (at > state_.now()) next = std::min(next, at);
  }
  if (status_.NobodyFits())
    next = std::min(next, state_.registry.misfits().gives_up_at());
  // One that fires too early does no harm; moving it at each message would.
  if (next >= timer_) return;
  timer_ = next;
  state_.out.Add(effect::SetTimer{next});
}

RendezvousMachine::RendezvousMachine(RendezvousMachineOptions options)
    : impl_(std::make_unique<Impl>(std::move(options))) {}

RendezvousMachine::~RendezvousMachine() = default;

void RendezvousMachine::Rejudge(
    absl::FunctionRef<void(const TakeRound&)> read) {
  impl_->Rejudge(read);
}

std::vector<RendezvousEffect> RendezvousMachine::Step(RendezvousEvent event,
                                                      absl::Time now) {
  return impl_->Step(std::move(event), now);
}

}  // namespace parley
