// How a client reaches its coordinator, and takes leave of it.
#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "client/session/discretion.h"
#include "client/session/session_machine.h"

namespace parley {
namespace {

constexpr size_t kMostFailures = 100;  // that are remembered, to tell each once

}  // namespace

v1::Register SessionMachine::Hello() const {
  v1::Register hello = hello_;
  // Its peer trains on it: a coordinator that was started anew may not know.
  if (peer_ >= PeerStage::kRunning && registered_.has_part()) {
    hello.set_part(registered_.part());
  }
  return hello;
}

void SessionMachine::Dial() {
  link_ = Link::kDialing;
  link_deadline_ = now_ + kDialTimeout;
  effects_.push_back(
      session_effect::Dial{++connection_, options_.servers[server_]});
  v1::ClientMessage message;
  *message.mutable_register_() = Hello();
  // Else any run will do: the coordinator has one.
  if (registered_.more_runs()) message.set_run(run_);
  if (offer_.message.registered().more_runs()) {
    message.set_run(offer_.message.run());
  }
  offer_.accepted = false;
  site_notices_.Restart();
  site_notices_.AddTo(message, now_);
  effects_.push_back(session_effect::Send{std::move(message)});
}

void SessionMachine::LoseLink(absl::string_view why, bool try_next) {
  if (link_ == Link::kUp || link_ == Link::kWaiting || link_ == Link::kHeld) {
    offline_since_ = now_;
    // One that keeps breaking at once is not dialled at full pace for ever.
    if (now_ - up_since_ >= kMaxDelay) dial_failures_ = 0;
  }
  StopTransfer();
  if (job_) {
    job_->retry_at = absl::InfiniteFuture();
    if (job_->stage == Stage::kUploading) {
      job_->stage = Stage::kAnswered;
      OnUploadCut();
    }
  }
  effects_.push_back(session_effect::HangUp{});
  ++connection_;  // what it said last is not heard any more
  next_heartbeat_ = absl::InfiniteFuture();
  notice_.clear();
  const std::string lost = options_.servers[server_];
  // The lines that quote the reason already name the address.
  const std::string brief = absl::StrReplaceAll(
      why, {{absl::StrCat("the coordinator at ", lost), "the coordinator"}});
  last_error_ = options_.servers.size() == 1 ? brief : std::string(why);
  const absl::Duration delay = Delay(
      dial_failures_++,
      now_ - offline_since_ < absl::Minutes(1) ? kMaxDelay : kMaxDelayLater);
  link_ = Link::kPausing;
  link_deadline_ = now_ + delay;
  if (try_next) server_ = (server_ + 1) % options_.servers.size();
  // The same again is left to ReportWaiting.
  const std::string text = absl::StrCat("no connection to ", lost, ": ", brief);
  if (told_failures_.size() >= kMostFailures) told_failures_.clear();
  if (!told_failures_.insert(text).second) return;
  const std::string& next = options_.servers[server_];
  Say(LogLevel::kWarning,
      absl::StrCat(text, next == lost ? "; retrying" : "; trying " + next,
                   " in ", Text(delay)));
}

// Of a coordinator that is gone. The next one may take up a run that was over
// for this client, as when its end could not be written.
void SessionMachine::ForgetRefusals() {
  if (!in_runs_) return;
  hello_.mutable_except_runs()->Assign(in_runs_->begin(), in_runs_->end());
}

// Registers anew, without excluding the runs that failed for a temporary
// reason.
void SessionMachine::RetryRuns() {
  if (link_ != Link::kWaiting || retry_runs_.empty()) {
    retry_runs_at_ = absl::InfiniteFuture();
    return;
  }
  retry_runs_at_ = std::min(retry_runs_at_, now_ + kRetryRunAfter);
  if (now_ < retry_runs_at_) return;
  retry_runs_at_ = absl::InfiniteFuture();
  auto& excepted = *hello_.mutable_except_runs();
  for (const std::string& run : std::exchange(retry_runs_, {})) {
    Say(LogLevel::kInfo, absl::StrCat("trying again to join run ", run));
    excepted.erase(std::remove(excepted.begin(), excepted.end(), run),
                   excepted.end());
  }
  survey_run_.clear();
  survey_request_.Clear();
  surveyed_.reset();
  offline_since_ = now_;
  effects_.push_back(session_effect::HangUp{});
  Dial();
}

// Whether the coordinator, whose link is lost, waits for this client to come
// back.
bool SessionMachine::IsExpected() const {
  return !run_.empty() &&
         now_ - offline_since_ < absl::Milliseconds(registered_.lease_ms());
}

void SessionMachine::Leave(absl::string_view reason, absl::Status status) {
  DropJob();
  CancelAhead();
  if (link_ == Link::kPausing && IsExpected()) Dial();
  if (link_ == Link::kNone || link_ == Link::kPausing) return Exit(status);
  if (!status.ok() && registered_.config().privacy().has_dp()) {
    reason = ReasonToReport(registered_.config(), status);
  }
  leave_reason_ = std::string(reason);
  exit_status_ = std::move(status);
  next_heartbeat_ = absl::InfiniteFuture();
  if (std::exchange(link_, Link::kLeaving) == Link::kDialing) {
    link_deadline_ = now_ + kJoinTimeout;
    Say(LogLevel::kInfo,
        "waiting for the coordinator to respond before leaving the run");
  } else {
    SendLeave(run_, term_);
  }
}

void SessionMachine::SendLeave(const std::string& run, uint64_t term) {
  v1::ClientMessage message;
  message.set_run(run);
  message.set_term(term);
  message.mutable_leave()->set_reason(WithoutValues(leave_reason_));
  message.mutable_leave()->set_unfit(!exit_status_.ok());
  effects_.push_back(session_effect::Send{std::move(message)});
  link_deadline_ = now_ + kLeaveTimeout;
}

void SessionMachine::Exit(absl::Status status) {
  DropJob();
  CancelAhead();
  if (link_ != Link::kNone) effects_.push_back(session_effect::HangUp{});
  link_ = Link::kOver;
  effects_.push_back(session_effect::Exit{std::move(status)});
}

// The client's own limit, else the one that the coordinator has named.
absl::Duration SessionMachine::MaxOffline() const {
  return options_.max_offline < absl::InfiniteDuration() ? options_.max_offline
                                                         : retry_for_;
}

void SessionMachine::Send(v1::ClientMessage message) {
  const bool held = link_ == Link::kHeld;
  message.set_run(held ? offer_.message.run() : run_);
  message.set_term(held ? offer_.message.term() : term_);
  site_notices_.AddTo(message, now_);
  next_heartbeat_ = now_ + HeartbeatPause();  // any message renews the lease
  effects_.push_back(session_effect::Send{std::move(message)});
}

}  // namespace parley
