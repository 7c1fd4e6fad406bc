#include "client/session/machine/session_machine.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "client/session/machine/message_check.h"
#include "client/tasks/failure_marks.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/wire/failure.h"
#include "common/wire/offer.h"

namespace parley {

using session_internal::LinkState;

// Marks the status of a client whose run has been stopped or has failed.
constexpr char kMayResume[] = "parley/may-resume";

bool MayBeTemporary(const absl::Status& status) {
  return status.GetPayload(kMayResume) || absl::IsNotFound(status) ||
         absl::IsDataLoss(status) || absl::IsUnknown(status) ||
         absl::IsResourceExhausted(status);
}

SessionMachine::SessionMachine(SessionMachineOptions options, Rng jitter)
    : options_(std::move(options)),
      step_(jitter),
      request_(&step_, options_.hello, options_.retry_runs),
      check_in_(&step_, options_.hello, options_.pace),
      run_(&step_, &options_.hello),
      link_(&step_, &run_, options_.servers, options_.max_offline),
      offer_(&step_, &run_, &link_, &options_.hours),
      survey_(&step_, &link_),
      tasks_(&step_, &run_, &link_, &offer_),
      peer_(&step_, &run_, &link_, &request_),
      reporter_(&step_,
                {&request_, &run_, &link_, &offer_, &survey_, &tasks_, &peer_},
                options_.report_every) {}

std::vector<SessionEffect> SessionMachine::Step(SessionEvent event,
                                                absl::Time now) {
  if (link_.Is(LinkState::kExited)) return {};
  step_.Begin(now);
  std::visit([this](auto& e) { On(e); }, event);
  Poll();
  reporter_.Poll();
  return step_.Finish();
}

// ------------------------------------------------------------------- events

void SessionMachine::On(const session_event::Started&) {
  if (link_.Is(LinkState::kIdle)) Dial();
}

void SessionMachine::On(session_event::Received& event) {
  if (event.connection != link_.connection()) return;
  v1::ServerMessage& message = event.message;
  link_.OnMessageReceived(message.has_pulse());
  if (message.has_pulse()) return;
  if (link_.is_ending()) return link_.OnMessageWhileLeaving(message);
  if (const std::string error = WhyNotTaken(&message); !error.empty()) {
    return Disconnect(
        "invalid message from the coordinator (is it a different Parley "
        "version?): " +
        error);
  }
  if (options_.reviews) {
    if (IsOffer(message)) return OnOffer(std::move(message));
    const bool admits = message.has_registered() || message.has_survey();
    if (admits && !CheckAccepted(message)) return;
  }
  if (check_in_.once() && (message.has_registered() || message.has_survey()) &&
      !ChecksIn(message.registered().config())) {
    return Refuse(message, Marked(absl::FailedPreconditionError(
                                      "--once requires a run with "
                                      "cohort.check_in_seconds"),
                                  kPublicMark));
  }
  if (message.has_registered()) return OnRegistered(std::move(message));
  if (message.has_notice()) return OnCoordinatorNotice(message);
  if (message.has_survey()) {
    OnNotice(session_internal::SurveyResponder::Describe(message.run()));
    return survey_.OnRequest(message.run(),
                             std::move(*message.mutable_survey()));
  }
  // A stale coordinator may keep sending, but a refusal may lack a term.
  const bool joined = link_.Is(LinkState::kJoined);
  if (joined && message.term() != run_.term() &&
      !(message.has_goodbye() && message.term() == 0)) {
    return step_.Log(
        LogLevel::kWarning,
        absl::StrCat("ignoring a message from another coordinator process (the "
                     "run's coordinator no. ",
                     message.term(), "; this client follows no. ", run_.term(),
                     ")"));
  }
  if (message.has_goodbye()) return OnGoodbye(message.run(), message.goodbye());
  if (joined) OnRunMessage(std::move(message));
}

void SessionMachine::On(const session_event::Closed& event) {
  if (event.connection != link_.connection()) return;
  if (link_.is_ending()) return Exit(link_.exit_status());
  if (link_.Is(LinkState::kIdle) || link_.Is(LinkState::kBackingOff)) return;
  const bool dialing = link_.Is(LinkState::kDialing);
  // The client's own settings, such as its certificate, are wrong.
  if (dialing && (absl::IsInvalidArgument(event.why) ||
                  absl::IsFailedPrecondition(event.why))) {
    return Exit(event.why);
  }
  request_.ForgetRefusals();
  // A coordinator that had responded is tried again before the others.
  Disconnect(event.why.ok() ? "the coordinator closed the connection"
                            : event.why.message(),
             /*try_next_server=*/dialing);
}

void SessionMachine::On(const session_event::TrainerMade& event) {
  if (event.trainer != run_.trainer() || link_.is_ending()) return;
  if (!event.status.ok()) return LeaveIfError(event.status);
  run_.OnTrainerReady();
  peer_.OnTrainerReady();
  tasks_.MaybeStartWork();
}

void SessionMachine::On(session_event::Reviewed& event) {
  LeaveIfError(offer_.OnReviewed(std::move(event)));
}

void SessionMachine::On(session_event::Surveyed& event) {
  const absl::Status status = survey_.OnSurveyed(std::move(event));
  if (status.ok()) return;
  if (offer_.exists()) {
    link_.set_exit_status(status);  // The session ends with the run.
  } else if (MayBeTemporary(status)) {
    request_.RetryLater(survey_.run());
  }
}

void SessionMachine::On(const session_event::TransferEnded& event) {
  tasks_.OnTransferEnded(event);
}

void SessionMachine::On(const session_event::TransferMoved& event) {
  tasks_.OnTransferMoved(event);
}

void SessionMachine::On(session_event::Worked& event) {
  LeaveIfError(tasks_.OnWorked(std::move(event)));
}

void SessionMachine::On(const session_event::PeerListens& event) {
  LeaveIfError(peer_.OnListens(event));
}

void SessionMachine::On(session_event::PeerReported& event) {
  peer_.OnReported(std::move(event.report));
}

void SessionMachine::On(session_event::PeerStatusChanged& event) {
  peer_.OnStatusChanged(std::move(event.status));
}

void SessionMachine::On(session_event::ResultRead& event) {
  peer_.OnResultRead(std::move(event.piece));
}

void SessionMachine::On(session_event::PeerEnded& event) {
  if (const auto departure = peer_.OnEnded(std::move(event))) {
    Leave(departure->reason, departure->status);
  }
}

void SessionMachine::On(const session_event::NoticeChanged& event) {
  link_.SetSiteNotice(event.kind, event.text, run_.name());
}

void SessionMachine::On(const session_event::TimerFired& event) {
  tasks_.SetProgress(event.fraction);  // Every step checks the deadlines.
}

void SessionMachine::On(session_event::InRuns& event) {
  request_.SetOtherRuns(std::move(event.runs));
  if (link_.Is(LinkState::kBackingOff) && run_.name().empty()) {
    request_.ForgetRefusals();
  }
}

void SessionMachine::On(const session_event::LeaveRequested& event) {
  if (link_.is_ending() || peer_.StartHandover(event.reason)) return;
  Leave(event.reason, absl::OkStatus());
}

void SessionMachine::On(const session_event::StopRequested& event) {
  if (!link_.is_ending()) Leave(event.reason, absl::OkStatus());
}

// ----------------------------------------------------------------- messages

void SessionMachine::OnOffer(v1::ServerMessage message) {
  if (!link_.is_joining() && !link_.Is(LinkState::kHeld)) return;
  if (peer_.has_started() && message.run() != run_.name()) {
    return DisconnectFromOtherRun(message.run());
  }
  request_.CancelRetries();  // From now on, the session belongs to this run.
  // A survey replaces what the site has checked for an earlier trainer.
  if (!message.registered().has_spec() && !peer_.has_started() &&
      run_.trainer() > 0)
    run_.ForgetTrainer();
  offer_.OnOffer(std::move(message));
}

// Returns whether a Registered or a Survey is that of the accepted offer. If it
// is not, ignores it, refuses it or disconnects.
bool SessionMachine::CheckAccepted(const v1::ServerMessage& message) {
  // The message has crossed the client's Leave, or its answer to another offer.
  if (link_.Is(LinkState::kHeld) || link_.Is(LinkState::kBackingOff)) {
    return false;
  }
  if (!offer_.is_accepted()) {
    const absl::Status error = absl::FailedPreconditionError(
        "this site reviews runs before it joins them (approval, submitters or "
        "hours in its site file), but the coordinator has made no offer");
    Refuse(message, Marked(error, kPublicMark));
    return false;
  }
  if (offer_.Matches(message)) return true;
  Disconnect("the run differs from the one that the coordinator offered");
  return false;
}

void SessionMachine::OnRegistered(v1::ServerMessage message) {
  const bool part_changes =
      link_.Is(LinkState::kJoined) && message.term() == run_.term() &&
      !peer_.has_started() &&
      message.registered().part() != run_.registered().part();
  if (!link_.is_joining() && !part_changes) return;
  const std::string& server = link_.server();
  if (const absl::Status s = run_.CheckTerm(message, server); !s.ok()) {
    return Disconnect(s.message());
  }
  if (peer_.has_started() && run_.NeedsNewTrainer(message)) {
    return DisconnectFromOtherRun(message.run());
  }
  check_in_.OnRegistered(message.registered());
  using Change = session_internal::JoinedRun::Change;
  const Change change = run_.Join(std::move(message), server);
  link_.OnJoined();
  survey_.Reset();
  peer_.OnJoined();
  tasks_.OnJoined(change);
  if (change == Change::kTrainer) run_.MakeTrainer();
}

void SessionMachine::OnNotice(std::string text) {
  const bool is_first_response = link_.Is(LinkState::kDialing);
  link_.OnNotice(std::move(text));
  if (is_first_response) reporter_.Report();
}

void SessionMachine::OnCoordinatorNotice(const v1::ServerMessage& message) {
  const v1::Notice& notice = message.notice();
  if (notice.has_finished_fleet()) {
    // The model of the session's own run follows its Goodbye.
    if (!message.run().empty() && message.run() != run_.name()) {
      step_.Emit(
          session_effect::FetchResults{message.run(), notice.finished_fleet()});
      fetches_model_ = true;
    }
    return;
  }
  if (!notice.results_of().empty()) {
    step_.Emit(session_effect::FetchResults{notice.results_of()});
  }
  if (link_.is_joining() && !peer_.has_started()) {
    if (check_in_.OnNotice(notice)) tasks_.Cancel();  // Its round is over.
    // A queue has no run for the device.
    if (message.run().empty() && !check_in_.wants_to_stay()) {
      // By its return, it may have rows or the run may have been resumed.
      request_.ForgetRefusals();
      check_in_.BackOff();
      return GoAway(notice.text());
    }
  }
  OnNotice(notice.text());
}

void SessionMachine::OnGoodbye(const std::string& run,
                               const v1::Goodbye& goodbye) {
  if (!peer_.has_started() && check_in_.OnGoodbye(goodbye)) {
    return GoAway(goodbye.reason());
  }
  const std::string text = absl::StrCat("the coordinator at ", link_.server(),
                                        " says: ", goodbye.reason());
  if (offer_.exists() && !goodbye.retry()) {
    step_.Emit(session_effect::CancelReview{});
  }
  // A withheld model is removed, and adding the warnings would restore it.
  if (peer_.has_started() && !goodbye.model_warnings().empty() &&
      goodbye.final_model() != v1::Goodbye::WITHHELD) {
    step_.Emit(session_effect::NoteWarnings{goodbye.model_warnings()});
  }
  if (goodbye.run_over()) {
    step_.Log(LogLevel::kInfo, text + "; the run is over");
    // A description ends in its survey, before the client has joined it.
    const std::string& served =
        run_.name().empty() ? survey_.run() : run_.name();
    if (!run.empty() && run != served) {
      // The open connection keeps the coordinator waiting for the download.
      return fetches_model_ && served.empty()
                 ? link_.Exit(absl::OkStatus(), goodbye.final_model())
                 : Exit(absl::OkStatus());
    }
    if (goodbye.results()) step_.Emit(session_effect::FetchResults{served});
    tasks_.Cancel();
    if (goodbye.best_round() > 0)
      step_.Emit(session_effect::RestorePersonalModel{goodbye.best_round()});
    return link_.Exit(absl::OkStatus(), goodbye.final_model());
  }
  if (goodbye.more_runs() && !link_.Is(LinkState::kJoined) &&
      run_.name().empty() && !offer_.exists()) {
    request_.Exclude(run);
    return Disconnect(text, /*try_next_server=*/false);
  }
  if (goodbye.retry()) {
    if (goodbye.retry_for_ms() > 0) {
      link_.ExpectRestart(absl::Milliseconds(goodbye.retry_for_ms()), text);
    }
    request_.ForgetRefusals();
    return Disconnect(text);
  }
  absl::Status status =
      WithCause(absl::FailedPreconditionError(text), v1::Cause::DISMISSED);
  // The run may also have ended while the peer was reconnecting.
  const bool is_peer = run_.config().has_gossip();
  const bool has_trained =
      !run_.name().empty() &&
      WorkloadOf(run_.config()).answers == Workload::Answers::kUpdates;
  if ((is_peer && link_.Is(LinkState::kJoined)) ||
      ((is_peer || has_trained || offer_.exists()) && goodbye.more_runs())) {
    status.SetPayload(kMayResume, {});
  }
  tasks_.Cancel();
  link_.Exit(link_.exit_status().ok() ? status : link_.exit_status(),
             goodbye.final_model());
}

void SessionMachine::OnRunMessage(v1::ServerMessage message) {
  switch (message.kind_case()) {
    case v1::ServerMessage::kTask:
      return tasks_.OnTask(std::move(*message.mutable_task()));
    case v1::ServerMessage::kGrantUpload:
      return tasks_.OnGrant(message.grant_upload());
    case v1::ServerMessage::kVerdict:
      return tasks_.OnVerdict(message.verdict());
    case v1::ServerMessage::kTaskOver:
      return tasks_.OnTaskOver(message.task_over());
    case v1::ServerMessage::kMembership:
      return peer_.OnMembership(std::move(*message.mutable_membership()));
    case v1::ServerMessage::kPeerVerdict:
      return peer_.OnVerdict(message.peer_verdict());
    case v1::ServerMessage::kResultRequest:
      return peer_.OnResultRequest(message.result_request());
    case v1::ServerMessage::kReportsTaken:
      return peer_.OnReportsTaken(message.reports_taken().round());
    default:
      return step_.Log(LogLevel::kWarning,
                       "ignoring a message of unknown type");
  }
}

// --------------------------------------------------------------------- time

// Does whatever is due. Each action may change the state for the next ones.
void SessionMachine::Poll() {
  if (request_.MaybeRetry(/*waiting=*/link_.Is(LinkState::kWaiting))) {
    survey_.Reset();
    Dial();
  }
  if (link_.is_joining() && link_.timed_out()) {
    Disconnect("no response within " +
               session_internal::SecondsText(
                   session_internal::CoordinatorLink::kDialTimeout));
  }
  if (step_.now() >= GiveUpTime()) {
    return Exit(peer_.has_started() ? peer_.GiveUp()
                                    : link_.UnreachableError());
  }
  if (step_.now() >= link_.silent_at()) {
    Disconnect("the coordinator has stopped responding to heartbeats");
  }
  if ((link_.Is(LinkState::kBackingOff) || link_.Is(LinkState::kAway)) &&
      link_.timed_out()) {
    Dial();
  }
  if (link_.is_ending() && link_.timed_out()) Exit(link_.exit_status());
  PollOffer();
  if (link_.Is(LinkState::kJoined)) {
    peer_.Poll();
    tasks_.Poll();
  }
  if (step_.now() >= link_.heartbeat_at()) {
    link_.SendHeartbeat(tasks_.Heartbeat());
  }
}

void SessionMachine::PollOffer() {
  using Decision = session_internal::RunOffer::Decision;
  const Decision decision = offer_.Poll(tasks_.has_job());
  if (decision == Decision::kNone) return;
  if (decision == Decision::kTakePart) {
    if (link_.Is(LinkState::kHeld)) offer_.Accept(Registration());
  } else if (decision == Decision::kAwaitApproval && peer_.has_started()) {
    // A peer's share of the model cannot wait for the approval.
    LeaveIfError(Marked(WithCause(absl::FailedPreconditionError(
                                      "the site has left the gossip run, which "
                                      "is no longer approved there"),
                                  v1::Cause::DECLINED),
                        kPublicMark));
  } else {
    tasks_.Cancel();
    survey_.Reset();
    peer_.ForgetMembership();
    offer_.Hold();
  }
}

// Returns when the session ends unless it reaches a coordinator.
absl::Time SessionMachine::GiveUpTime() const {
  if (!link_.is_offline()) return absl::InfiniteFuture();
  return peer_.has_started() ? peer_.give_up_at()
                             : link_.offline_since() + link_.max_offline();
}

absl::Time SessionMachine::wake_at() const {
  if (link_.Is(LinkState::kExited)) return absl::InfiniteFuture();
  return std::min({request_.wake_at(), link_.deadline(), link_.heartbeat_at(),
                   link_.silent_at(), GiveUpTime(), offer_.wake_at(),
                   tasks_.wake_at(), peer_.wake_at(), reporter_.wake_at()});
}

// -------------------------------------------------------------- transitions

v1::Register SessionMachine::Registration() const {
  v1::Register message = request_.message();
  message.set_returning(check_in_.is_paced());
  peer_.AddStatus(message);
  // A restarted coordinator may not know which partition the peer trains on.
  if (peer_.has_started() && run_.registered().has_part()) {
    message.set_part(run_.registered().part());
  }
  return message;
}

void SessionMachine::Dial() {
  v1::ClientMessage message;
  *message.mutable_register_() = Registration();
  // Only a coordinator with several runs needs to be told which one is meant.
  if (offer_.message().registered().more_runs()) {
    message.set_run(offer_.message().run());
  } else if (run_.registered().more_runs()) {
    message.set_run(run_.name());
  }
  offer_.OnDial();
  link_.Dial(std::move(message));
}

void SessionMachine::Disconnect(absl::string_view why, bool try_next_server) {
  if (try_next_server && check_in_.OnFailure(link_.server_count())) {
    const std::string text =
        absl::StrCat("no connection to ", link_.server(), ": ", why);
    check_in_.BackOff();
    return GoAway(text, absl::UnavailableError(text));
  }
  tasks_.OnDisconnected();
  link_.Disconnect(why, try_next_server);
}

void SessionMachine::GoAway(absl::string_view why, const absl::Status& error) {
  const absl::Duration absence = check_in_.pace().absence;
  const bool ends =
      check_in_.once() ||
      step_.now() - check_in_.unreachable_since() >= options_.max_offline;
  tasks_.Cancel();
  link_.GoAway(absence);
  step_.Emit(session_effect::Away{check_in_.pace()});
  if (ends && !error.ok()) return Exit(error);
  step_.Log(error.ok() ? LogLevel::kInfo : LogLevel::kWarning,
            absl::StrCat(why, "; the next check-in is due in ",
                         session_internal::SecondsText(absence)));
  if (ends) Exit(error);
}

void SessionMachine::DisconnectFromOtherRun(const std::string& run) {
  Disconnect(absl::StrCat("the coordinator at ", link_.server(),
                          " is now serving a different run: ", run));
}

void SessionMachine::Refuse(const v1::ServerMessage& message,
                            const absl::Status& error) {
  tasks_.Cancel();
  link_.Refuse(message, error);
}

void SessionMachine::Leave(absl::string_view reason,
                           const absl::Status& status) {
  tasks_.Cancel();
  // Until the lease expires, the coordinator waits for the client to return.
  if (link_.Is(LinkState::kBackingOff) && !run_.name().empty() &&
      step_.now() - link_.offline_since() < run_.lease()) {
    Dial();
  }
  link_.Leave(reason, status);
}

void SessionMachine::LeaveIfError(const absl::Status& status) {
  if (!status.ok()) Leave(status.message(), status);
}

void SessionMachine::Exit(absl::Status status) {
  tasks_.Cancel();
  link_.Exit(std::move(status));
}

}  // namespace parley
