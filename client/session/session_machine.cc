#include "client/session/session_machine.h"

#include <algorithm>
#include <cmath>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "client/session/discretion.h"
#include "client/session/message_check.h"
#include "common/base/printable.h"
#include "common/wire/offer.h"
#include "common/wire/protocol.h"
#include "google/protobuf/util/message_differencer.h"

namespace parley {
namespace {

using google::protobuf::util::MessageDifferencer;

constexpr size_t kMostSaid = 4000;  // bytes of a line

// What a trainer is made from.
bool SameTrainer(const v1::Registered& a, const v1::Registered& b) {
  return a.has_part() == b.has_part() && a.part() == b.part() &&
         a.spec_hash() == b.spec_hash() && a.run_id() == b.run_id() &&
         MessageDifferencer::Equals(a.config(), b.config());
}

// This client's own settings are wrong, such as its certificate: no other try
// will mend that.
bool IsFinal(const absl::Status& status) {
  return absl::IsInvalidArgument(status) || absl::IsFailedPrecondition(status);
}

}  // namespace

bool MayBeTemporary(const absl::Status& status) {
  return absl::IsNotFound(status) || absl::IsDataLoss(status) ||
         absl::IsUnknown(status) || absl::IsResourceExhausted(status);
}

SessionMachine::SessionMachine(SessionMachineOptions options, Rng jitter)
    : options_(std::move(options)),
      hello_(options_.hello),
      retry_runs_(options_.retry_runs),
      jitter_(jitter) {
  PARLEY_CHECK(!options_.servers.empty());
}

std::vector<SessionEffect> SessionMachine::Step(SessionEvent event,
                                                absl::Time now) {
  if (link_ == Link::kOver) return {};
  now_ = now;
  effects_.clear();
  std::visit([this](auto& e) { On(e); }, event);
  DoWhatIsDue();
  ReportWaiting();
  SetWakeAt();
  return std::exchange(effects_, {});
}

// ------------------------------------------------------------------- events

void SessionMachine::On(const session_event::Started&) {
  if (link_ != Link::kNone) return;
  offline_since_ = now_;
  Dial();
}

void SessionMachine::On(session_event::Received& event) {
  if (event.connection != connection_) return;
  v1::ServerMessage& message = event.message;
  if (const std::string wrong = WhyNotTaken(&message);
      !wrong.empty() && link_ != Link::kLeaving) {
    return LoseLink(absl::StrCat("invalid message from the coordinator (is it "
                                 "a different Parley version?): ",
                                 wrong),
                    /*try_next=*/true);
  }
  if (link_ == Link::kLeaving) {
    if (message.has_goodbye()) return Exit(exit_status_);
    // Only now the coordinator has taken it in: to a run, or where it waits for
    // one, which a notice without a run tells.
    if (message.has_registered() ||
        (message.has_notice() && message.run().empty())) {
      SendLeave(message.run(), message.term());
    }
    return;
  }
  if (options_.reviews) {
    if (IsOffer(message)) return OnOffer(message);
    const bool joins = message.has_registered() || message.has_survey();
    if (joins && !WasAccepted(message)) return;
  }
  if (message.has_registered()) return OnRegistered(message);
  if (message.has_notice()) return OnNotice(message.notice());
  if (message.has_survey()) {
    return OnSurvey(message.run(), *message.mutable_survey());
  }
  // A deposed coordinator may talk on; refusals may come without a term.
  if (link_ == Link::kUp && message.term() != term_ &&
      !(message.has_goodbye() && message.term() == 0)) {
    return Say(
        LogLevel::kWarning,
        absl::StrCat("ignoring a message from another coordinator process (the "
                     "run's coordinator no. ",
                     message.term(), "; this client follows no. ", term_, ")"));
  }
  if (message.has_goodbye()) return OnGoodbye(message.run(), message.goodbye());
  if (link_ != Link::kUp) return;
  switch (message.kind_case()) {
    case v1::ServerMessage::kTask:
      if (registered_.config().has_gossip()) {  // its peer has the trainer
        return Say(LogLevel::kWarning,
                   "ignoring an invalid request from the coordinator: it must "
                   "not request training or evaluation in a gossip run");
      }
      return OnTask(*message.mutable_task());
    case v1::ServerMessage::kGrantUpload:
      return OnGrant(message.grant_upload());
    case v1::ServerMessage::kVerdict:
      return OnVerdict(message.verdict());
    case v1::ServerMessage::kTaskOver:
      return OnTaskOver(message.task_over());
    case v1::ServerMessage::kMembership:
      return OnMembership(*message.mutable_membership());
    case v1::ServerMessage::kReportsTaken:
      return outbox_.Taken(message.reports_taken().round());
    default:
      return Say(LogLevel::kWarning,
                 "ignoring a message of unknown type; the coordinator may be a "
                 "newer version");
  }
}

void SessionMachine::On(const session_event::Closed& event) {
  if (event.connection != connection_) return;
  if (link_ == Link::kLeaving) return Exit(exit_status_);
  if (link_ != Link::kDialing && link_ != Link::kWaiting &&
      link_ != Link::kHeld && link_ != Link::kUp) {
    return;
  }
  if (link_ == Link::kDialing && IsFinal(event.why)) return Exit(event.why);
  ForgetRefusals();
  // A coordinator that was up is tried again before the others are.
  LoseLink(event.why.ok() ? "the coordinator closed the connection"
                          : event.why.message(),
           /*try_next=*/link_ == Link::kDialing);
}

void SessionMachine::On(const session_event::TrainerMade& event) {
  if (event.trainer != trainer_ || link_ == Link::kLeaving) return;
  if (!event.status.ok()) {
    return Leave(event.status.message(), event.status);
  }
  trainer_state_ = TrainerState::kReady;
  if (registered_.config().has_gossip() && !IsPeer()) {
    peer_ = PeerStage::kOpening;
    effects_.push_back(
        session_effect::ListenForPeers{options_.servers[server_]});
  } else if (peer_ == PeerStage::kWaiting && membership_.member().empty()) {
    AnnouncePeer();  // It is ready again, with another part.
  }
  StartPeerIfReady();
  WorkIfReady();
}

void SessionMachine::On(const session_event::NoticeChanged& event) {
  site_notices_.Set(event.kind, WithoutValues(event.text), run_);
}

void SessionMachine::On(const session_event::TimerFired& event) {
  // Step looks at the time anyway.
  if (job_) job_->fraction = event.fraction;
}

void SessionMachine::On(session_event::InRuns& event) {
  in_runs_ = std::move(event.runs);
  if (link_ == Link::kPausing && run_.empty()) ForgetRefusals();
}

void SessionMachine::On(const session_event::StopRequested& event) {
  if (link_ != Link::kLeaving) Leave(event.reason, absl::OkStatus());
}

// ----------------------------------------------------------------- messages

void SessionMachine::OnRegistered(v1::ServerMessage& message) {
  v1::Registered& registered = *message.mutable_registered();
  const bool part_changes = link_ == Link::kUp && message.term() == term_ &&
                            peer_ < PeerStage::kRunning &&
                            registered.part() != registered_.part();
  if (link_ != Link::kDialing && link_ != Link::kWaiting && !part_changes) {
    return;
  }
  const std::string& server = options_.servers[server_];
  if (registered.protocol_version() != kProtocolVersion) {
    const std::string reason = absl::StrCat(
        "the coordinator at ", server, " uses protocol version ",
        registered.protocol_version(), " (", registered.software(),
        "), but this client uses ", kProtocolVersion, " (",
        options_.hello.software(), "); use the same Parley version on both");
    run_ = message.run();
    term_ = message.term();
    link_ = Link::kUp;
    return Leave(reason, absl::FailedPreconditionError(reason));
  }
  if (message.run() == run_ && message.term() < term_) {
    const std::string deposed =
        absl::StrCat("the coordinator at ", server,
                     " is stale: a newer one has taken over the run");
    deposed_since_ = std::min(deposed_since_, now_);
    if (now_ < deposed_since_ + kDeposedTime) {
      return LoseLink(deposed, /*try_next=*/true);
    }
    Say(LogLevel::kWarning,
        absl::StrCat(
            deposed,
            "; using it anyway because no newer coordinator responds"));
  }
  if (peer_ >= PeerStage::kRunning && !SameTrainer(registered_, registered)) {
    return LoseLink(
        absl::StrCat("the coordinator at ", server,
                     " is now serving a different run: ", message.run()),
        /*try_next=*/true);
  }
  const bool other_run = message.run() != run_;
  const bool other_term = other_run || message.term() != term_;
  const bool other_trainer = trainer_state_ == TrainerState::kNone ||
                             !SameTrainer(registered_, registered);
  run_ = message.run();
  term_ = message.term();
  deposed_since_ = absl::InfiniteFuture();
  registered_ = std::move(registered);
  survey_run_.clear();
  survey_request_.Clear();
  surveyed_.reset();
  if (link_ == Link::kDialing) up_since_ = now_;
  link_ = Link::kUp;
  retry_for_ = absl::InfiniteDuration();
  farewell_.clear();
  last_error_.clear();
  told_failures_.clear();
  link_deadline_ = absl::InfiniteFuture();
  next_heartbeat_ = now_ + HeartbeatPause();
  outbox_.Restart();
  if (peer_ < PeerStage::kRunning) membership_.Clear();
  Say(LogLevel::kInfo,
      absl::StrCat("joined run ", run_, " at ", server, " as ",
                   options_.hello.name(), ", term ", term_,
                   registered_.has_part()
                       ? absl::StrCat(", partition ", registered_.part(),
                                      " of ", registered_.parts())
                       : ""));
  if (job_ &&
      (other_run || other_trainer || (other_term && !MayOutliveTerm()))) {
    Say(LogLevel::kInfo,
        absl::StrCat("discarding the ", JobText(),
                     ": the coordinator restarted or the run changed"));
    DropJob();
  } else if (job_ && other_term) {
    job_->wanted = false;
  }
  if (other_trainer) {
    CancelAhead();
    trainer_state_ = TrainerState::kMaking;
    effects_.push_back(session_effect::MakeTrainer{++trainer_, registered_});
  }
  if (!job_) return;
  if (job_->stage == Stage::kDownloading) {
    StartDownload();
  } else {
    Answer();  // again, if it was said before
  }
}

void SessionMachine::OnNotice(const v1::Notice& notice) {
  notice_ = notice.text();
  if (link_ == Link::kDialing) {
    link_ = Link::kWaiting;
    up_since_ = now_;
    retry_for_ = absl::InfiniteDuration();
    farewell_.clear();
    last_error_.clear();
    if (!IsSpare()) Say(LogLevel::kInfo, WaitsFor());
  }
  if (link_ == Link::kWaiting) link_deadline_ = now_ + kDialTimeout;
}

void SessionMachine::OnGoodbye(const std::string& run,
                               const v1::Goodbye& goodbye) {
  const std::string text =
      absl::StrCat("the coordinator at ", options_.servers[server_],
                   " says: ", goodbye.reason());
  if (offer_.number > 0 && !goodbye.retry()) {
    effects_.push_back(session_effect::CancelReview{});
  }
  if (goodbye.run_over()) {
    Say(LogLevel::kInfo, absl::StrCat(text, "; the run is over"));
    return Exit(absl::OkStatus());
  }
  if (goodbye.more_runs() && link_ != Link::kUp && run_.empty() &&
      offer_.number == 0) {
    if (hello_.except_runs_size() >= kMaxExceptRuns) {
      hello_.mutable_except_runs()->DeleteSubrange(0, 1);
    }
    hello_.add_except_runs(run);
    return LoseLink(text, /*try_next=*/false);
  }
  if (goodbye.retry()) {
    if (goodbye.retry_for_ms() > 0) {
      retry_for_ = absl::Milliseconds(goodbye.retry_for_ms());
      farewell_ = text;
    }
    ForgetRefusals();
    return LoseLink(text, /*try_next=*/true);
  }
  exit_status_.Update(absl::FailedPreconditionError(text));
  Exit(exit_status_);
}

// --------------------------------------------------------------------- time

void SessionMachine::DoWhatIsDue() {
  RetryRuns();
  if ((link_ == Link::kDialing || link_ == Link::kWaiting) &&
      now_ >= link_deadline_) {
    LoseLink(absl::StrCat("no response within ", Text(kDialTimeout)),
             /*try_next=*/true);
  }
  if ((link_ == Link::kDialing || link_ == Link::kPausing) &&
      peer_ == PeerStage::kDone &&
      now_ >= std::max(offline_since_, peer_done_at_) + kLastWord) {
    Say(LogLevel::kWarning,
        absl::StrCat("all rounds are done, but the coordinator is unreachable: "
                     "the metrics of ",
                     outbox_.kept(), " rounds could not be sent to it"));
    return Exit(peer_averaged_ ? absl::OkStatus()
                               : absl::UnavailableError(
                                     "this peer did not obtain the final "
                                     "average of all peers' models"));
  }
  // A peer goes on without its rendezvous.
  if ((link_ == Link::kDialing || link_ == Link::kPausing) &&
      peer_ < PeerStage::kRunning && now_ - offline_since_ >= MaxOffline()) {
    return Exit(absl::UnavailableError(absl::StrCat(
        "could not reach a coordinator at ",
        absl::StrJoin(options_.servers, ", "), " for ", Text(MaxOffline()),
        ": ", last_error_.empty() ? "no response" : last_error_,
        farewell_.empty() ? "" : "; the coordinator's last message: ",
        farewell_)));
  }
  if (link_ == Link::kPausing && now_ >= link_deadline_) Dial();
  if (link_ == Link::kLeaving && now_ >= link_deadline_) Exit(exit_status_);
  FollowReview();
  if (link_ == Link::kHeld && now_ >= next_heartbeat_) SendHeartbeat();
  if (link_ != Link::kUp) return;
  TellOfRounds();
  if (job_ && now_ >= job_->retry_at) {
    if (job_->stage == Stage::kDownloading) {
      StartDownload();
    } else {
      Answer();
    }
  }
  if (transfer_ != 0 && now_ >= next_look_) {
    next_look_ = now_ + StallTime() / 4;
    effects_.push_back(session_effect::LookAtTransfer{});
  }
  if (now_ >= std::min(next_heartbeat_, site_notices_.due_at())) {
    SendHeartbeat();
  }
}

void SessionMachine::SendHeartbeat() {
  v1::ClientMessage message;
  if (job_ && job_->wanted && job_->stage == Stage::kWorking &&
      job_->fraction && ReportsProgress(registered_.config())) {
    *message.mutable_progress()->mutable_task() = job_->task;
    message.mutable_progress()->set_fraction(*job_->fraction);
  } else {
    message.mutable_heartbeat();
  }
  Send(std::move(message));
}

void SessionMachine::ReportWaiting() {
  if (options_.report_every == absl::InfiniteDuration()) return;
  if (link_ == Link::kLeaving || link_ == Link::kOver) {
    next_report_ = absl::InfiniteFuture();
    return;
  }
  // To dial and to pause in between is one wait.
  const Link link = link_ == Link::kPausing ? Link::kDialing : link_;
  const auto waits = std::tuple(
      link, trainer_state_, last_job_,
      job_ ? static_cast<int>(job_->stage) : -1 - static_cast<int>(peer_));
  if (waits != std::exchange(waits_, waits)) {
    waits_since_ = now_;
    next_report_ = now_ + options_.report_every;
  } else if (now_ >= next_report_) {
    next_report_ = now_ + options_.report_every;
    if (IsSpare()) {
      waits_since_ = now_;
      return;
    }
    Say(LogLevel::kInfo,
        absl::StrCat(WaitsFor(), " (", Text(now_ - waits_since_), " so far)"));
  }
}

bool SessionMachine::IsSpare() const {
  return link_ == Link::kWaiting && survey_run_.empty() && in_runs_ &&
         !in_runs_->empty();
}

std::string SessionMachine::WaitsFor() const {
  if (link_ == Link::kHeld) return HoldText();
  if (link_ == Link::kWaiting) {
    return absl::StrCat("the coordinator at ", options_.servers[server_],
                        " has no task yet: ", notice_);
  }
  if (link_ != Link::kUp) {
    return absl::StrCat("waiting for the coordinator at ",
                        options_.servers[server_],
                        last_error_.empty() ? "" : ": ", last_error_);
  }
  if (!job_ || job_->stage == Stage::kFetched) {
    if (trainer_state_ == TrainerState::kMaking) return "loading data";
    if (IsPeer()) return PeerWaitsFor();
    return absl::StrCat("waiting for a task", notice_.empty() ? "" : ": ",
                        notice_);
  }
  const std::string job = JobText();
  switch (job_->stage) {
    case Stage::kDownloading:
      return absl::StrCat("downloading the model for the ", job);
    case Stage::kWorking:
      return absl::StrCat(
          "working on the ", job,
          job_->fraction
              ? absl::StrFormat(", %.0f %% done", 100 * *job_->fraction)
              : "");
    case Stage::kAnswered:
      return absl::StrCat(
          "waiting for the coordinator to request the result of the ", job);
    case Stage::kUploading:
      return absl::StrCat("uploading the result of the ", job);
    case Stage::kUploaded:
      return absl::StrCat("waiting for the coordinator to accept the ", job);
    default:
      return absl::StrCat("waiting for the round to end after the ", job);
  }
}

void SessionMachine::SetWakeAt() {
  wake_at_ =
      std::min({link_deadline_, next_heartbeat_, next_report_, retry_runs_at_});
  wake_at_ = std::min(wake_at_, offer_.next_review);
  if (link_ == Link::kDialing || link_ == Link::kPausing) {
    wake_at_ = std::min(
        wake_at_, peer_ == PeerStage::kDone
                      ? std::max(offline_since_, peer_done_at_) + kLastWord
                  : peer_ >= PeerStage::kRunning
                      ? absl::InfiniteFuture()
                      : offline_since_ + MaxOffline());
  }
  if (link_ == Link::kUp) {
    wake_at_ = std::min({wake_at_, outbox_.next_at(), site_notices_.due_at()});
  }
  if (job_) wake_at_ = std::min(wake_at_, job_->retry_at);
  if (transfer_ != 0) wake_at_ = std::min(wake_at_, next_look_);
  if (link_ == Link::kOver) wake_at_ = absl::InfiniteFuture();
}

absl::Duration SessionMachine::HeartbeatPause() const {
  const int64_t pause =
      (link_ == Link::kHeld ? offer_.message.registered() : registered_)
          .heartbeat_ms();
  if (pause <= 0) return absl::InfiniteDuration();
  return std::max(kMinHeartbeat, absl::Milliseconds(pause));
}

absl::Duration SessionMachine::StallTime() const {
  if (registered_.lease_ms() <= 0) return absl::InfiniteDuration();
  return kStallLeases * absl::Milliseconds(registered_.lease_ms());
}

absl::Duration SessionMachine::Delay(int failures, absl::Duration longest) {
  const absl::Duration full =
      std::min(longest, kFirstDelay * std::ldexp(1.0, std::min(failures, 20)));
  return full * (0.5 + 0.5 * jitter_.Uniform());
}

std::string SessionMachine::Text(absl::Duration d) {
  return absl::StrFormat("%.1f s", absl::ToDoubleSeconds(d));
}

// A coordinator can make it say things, and is neither to fill the disk by that
// nor to write lines of its own.
void SessionMachine::Say(LogLevel level, std::string text) {
  text = Printable(text, kMostSaid);
  if (!log_budget_.Take(now_, &text)) return;
  effects_.push_back(session_effect::Say{level, std::move(text)});
}

}  // namespace parley
