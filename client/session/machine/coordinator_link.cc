#include "client/session/machine/coordinator_link.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "client/session/discretion.h"

namespace parley::session_internal {
namespace {

constexpr size_t kMaxLoggedFailures = 100;

}  // namespace

CoordinatorLink::CoordinatorLink(StepContext* step, const JoinedRun* run,
                                 std::vector<std::string> servers,
                                 absl::Duration max_offline)
    : step_(step),
      run_(run),
      servers_(std::move(servers)),
      max_offline_(max_offline) {
  PARLEY_CHECK(!servers_.empty());
}

void CoordinatorLink::SetServers(std::vector<std::string> servers) {
  if (servers.empty() || servers == servers_) return;
  // After a failure, the next address keeps its turn.
  const size_t next = std::ranges::find(servers, server()) - servers.begin();
  server_ = Is(LinkState::kBackingOff) ? next % servers.size() : 0;
  servers_ = std::move(servers);
}

void CoordinatorLink::Enter(LinkState state, absl::Duration timeout) {
  state_ = state;
  deadline_ = step_->now() + timeout;
  silent_at_ = absl::InfiniteFuture();
}

void CoordinatorLink::Dial(v1::ClientMessage registration) {
  if (!is_offline()) {
    offline_since_ = step_->now();
    if (!Is(LinkState::kIdle) && !Is(LinkState::kAway)) {
      step_->Emit(session_effect::HangUp{});
    }
  }
  Enter(LinkState::kDialing, kDialTimeout);
  hears_pulses_ = false;
  step_->Emit(session_effect::Dial{++connection_, server()});
  site_notices_.Restart();
  site_notices_.AddTo(registration, step_->now());
  step_->Emit(session_effect::Send{std::move(registration)});
}

void CoordinatorLink::Disconnect(absl::string_view why, bool try_next_server) {
  const absl::Time now = step_->now();
  if (!is_offline()) {
    offline_since_ = now;
    // The back-off keeps growing if connections keep breaking at once.
    if (now - online_since_ >= StepContext::kMaxBackoff) failures_ = 0;
  }
  step_->Emit(session_effect::HangUp{});
  ++connection_;
  notice_.clear();
  const std::string& lost = server();
  // The lines that quote the reason already name the address.
  const std::string brief = absl::StrReplaceAll(
      why, {{absl::StrCat("the coordinator at ", lost), "the coordinator"}});
  last_error_ = servers_.size() == 1 ? brief : std::string(why);
  const absl::Duration delay =
      step_->Backoff(failures_++, now - offline_since_ < absl::Minutes(1)
                                      ? StepContext::kMaxBackoff
                                      : kMaxLateBackoff);
  Enter(LinkState::kBackingOff, delay);
  if (try_next_server) server_ = (server_ + 1) % servers_.size();
  // Each failure is logged once. WaitReporter covers the repetitions.
  const std::string text = absl::StrCat("no connection to ", lost, ": ", brief);
  if (logged_failures_.size() >= kMaxLoggedFailures) logged_failures_.clear();
  if (!logged_failures_.insert(text).second) return;
  step_->Log(LogLevel::kWarning,
             absl::StrCat(
                 text, server() == lost ? "; retrying" : "; trying " + server(),
                 " in ", SecondsText(delay)));
}

void CoordinatorLink::GoAway(absl::Duration absence) {
  step_->Emit(session_effect::HangUp{});
  ++connection_;
  notice_.clear();
  failures_ = 0;
  restart_within_ = absl::InfiniteDuration();
  Enter(LinkState::kAway, absence);
}

void CoordinatorLink::OnMessageReceived(bool is_pulse) {
  hears_pulses_ |= is_pulse;
  silent_at_ = absl::InfiniteFuture();
}

void CoordinatorLink::SendHeartbeat(v1::ClientMessage message) {
  // A lease lasts for three heartbeats.
  if (hears_pulses_) {
    silent_at_ = std::min(silent_at_, step_->now() + 3 * HeartbeatInterval());
  }
  Send(std::move(message));
}

void CoordinatorLink::ExpectRestart(absl::Duration within,
                                    const std::string& last_message) {
  restart_within_ = within;
  last_message_ = last_message;
}

absl::Duration CoordinatorLink::max_offline() const {
  return max_offline_ < absl::InfiniteDuration() ? max_offline_
                                                 : restart_within_;
}

absl::Status CoordinatorLink::UnreachableError() const {
  return absl::UnavailableError(absl::StrCat(
      "could not reach a coordinator at ", absl::StrJoin(servers_, ", "),
      " for ", SecondsText(max_offline()), ": ",
      last_error_.empty() ? "no response" : last_error_,
      last_message_.empty() ? "" : "; the coordinator's last message: ",
      last_message_));
}

void CoordinatorLink::OnResponse() {
  if (Is(LinkState::kDialing)) online_since_ = step_->now();
  restart_within_ = absl::InfiniteDuration();
  last_message_.clear();
  last_error_.clear();
}

void CoordinatorLink::OnNotice(std::string text) {
  notice_ = std::move(text);
  if (Is(LinkState::kDialing)) OnResponse();
  if (is_joining()) Enter(LinkState::kWaiting, kDialTimeout);
}

void CoordinatorLink::OnOffer(const v1::ServerMessage& offer) {
  OnResponse();
  exit_status_ = absl::OkStatus();
  offered_run_ = offer.run();
  offered_term_ = offer.term();
  offered_heartbeat_ms_ = offer.registered().heartbeat_ms();
  Enter(LinkState::kHeld);
  ScheduleHeartbeat();
}

void CoordinatorLink::OnJoined() {
  OnResponse();
  logged_failures_.clear();
  if (Is(LinkState::kWaiting)) notice_.clear();  // That wait is over.
  Enter(LinkState::kJoined);
  ScheduleHeartbeat();
}

void CoordinatorLink::Send(v1::ClientMessage message, bool without_chunks) {
  const bool held = Is(LinkState::kHeld);
  message.set_run(held ? offered_run_ : run_->name());
  message.set_term(held ? offered_term_ : run_->term());
  site_notices_.AddTo(message, step_->now());
  ScheduleHeartbeat();  // Any message renews the lease.
  step_->Emit(session_effect::Send{std::move(message), without_chunks});
}

void CoordinatorLink::SetSiteNotice(v1::SiteNotice::Kind kind,
                                    absl::string_view text,
                                    const std::string& run, int64_t until) {
  site_notices_.Set(kind, WithoutValues(text), run, until);
}

absl::Duration CoordinatorLink::HeartbeatInterval() const {
  const int64_t ms = Is(LinkState::kHeld) ? offered_heartbeat_ms_
                                          : run_->registered().heartbeat_ms();
  return ms > 0 ? std::max(kMinHeartbeat, absl::Milliseconds(ms))
                : absl::InfiniteDuration();
}

void CoordinatorLink::ScheduleHeartbeat() {
  next_heartbeat_ = step_->now() + HeartbeatInterval();
}

absl::Time CoordinatorLink::heartbeat_at() const {
  if (Is(LinkState::kHeld)) return next_heartbeat_;
  if (!Is(LinkState::kJoined)) return absl::InfiniteFuture();
  return std::min(next_heartbeat_, site_notices_.due_at());
}

void CoordinatorLink::Leave(absl::string_view reason,
                            const absl::Status& status) {
  if (Is(LinkState::kIdle) || Is(LinkState::kBackingOff) ||
      Is(LinkState::kAway)) {
    return Exit(status);
  }
  const bool dialing = Is(LinkState::kDialing);
  BeginLeaving(reason, status);
  if (!dialing) return SendLeave(run_->name(), run_->term());
  step_->Log(LogLevel::kInfo,
             "waiting for the coordinator to respond before leaving the run");
}

void CoordinatorLink::Refuse(const v1::ServerMessage& message,
                             const absl::Status& error) {
  BeginLeaving(error.message(), error);
  SendLeave(message.run(), message.term());
}

void CoordinatorLink::BeginLeaving(absl::string_view reason,
                                   const absl::Status& status) {
  if (!status.ok() && run_->config().privacy().has_dp()) {
    reason = ReasonToReport(run_->config(), status);
  }
  leave_reason_ = WithoutValues(reason);
  exit_status_ = status;
  Enter(LinkState::kLeaving, kJoinTimeout);
}

void CoordinatorLink::OnMessageWhileLeaving(const v1::ServerMessage& message) {
  if (message.has_goodbye()) return Exit(exit_status_);
  // The coordinator has only now admitted the client: to a run, or, if it sends
  // a Notice without a run, to the clients that wait for one.
  if (message.has_registered() ||
      (message.has_notice() && message.run().empty())) {
    SendLeave(message.run(), message.term());
  }
}

void CoordinatorLink::SendLeave(const std::string& run, uint64_t term) {
  v1::ClientMessage message;
  message.set_run(run);
  message.set_term(term);
  message.mutable_leave()->set_reason(leave_reason_);
  message.mutable_leave()->set_unfit(!exit_status_.ok());
  if (!exit_status_.ok()) {
    *message.mutable_leave()->mutable_cause() =
        CauseToReport(run_->config(), exit_status_);
  }
  step_->Emit(session_effect::Send{std::move(message)});
  Enter(LinkState::kLeaving, kLeaveTimeout);
}

void CoordinatorLink::Exit(absl::Status status,
                           v1::Goodbye::FinalModel final_model) {
  if (!Is(LinkState::kIdle) && final_model != v1::Goodbye::OFFERED)
    step_->Emit(session_effect::HangUp{});
  Enter(LinkState::kExited);
  step_->Emit(session_effect::Exit{std::move(status), final_model});
}

}  // namespace parley::session_internal
