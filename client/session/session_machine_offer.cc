// How a site that reviews runs accepts a coordinator's offer, holds it, or
// steps out of a run for a while. See "Offers" in common/wire/FORMAT.md.
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/session/discretion.h"
#include "client/session/session_machine.h"
#include "client/tasks/failure_marks.h"
#include "google/protobuf/util/message_differencer.h"

namespace parley {

void SessionMachine::OnOffer(v1::ServerMessage& message) {
  if (link_ != Link::kDialing && link_ != Link::kWaiting &&
      link_ != Link::kHeld) {
    return;
  }
  if (peer_ >= PeerStage::kRunning && message.run() != run_) {
    return LoseLink(
        absl::StrCat("the coordinator at ", options_.servers[server_],
                     " is now serving a different run: ", message.run()),
        /*try_next=*/true);
  }
  if (link_ == Link::kDialing) up_since_ = now_;
  link_ = Link::kHeld;
  link_deadline_ = absl::InfiniteFuture();
  retry_for_ = absl::InfiniteDuration();
  farewell_.clear();
  last_error_.clear();
  exit_status_ = absl::OkStatus();
  retry_runs_.clear();  // From now on, the session belongs to this run.
  offer_ = {.message = std::move(message), .number = offer_.number + 1};
  next_heartbeat_ = now_ + HeartbeatPause();
  effects_.push_back(
      session_effect::Review{offer_.number, offer_.message.registered()});
}

bool SessionMachine::WasAccepted(const v1::ServerMessage& message) {
  // The message has crossed the client's Leave, or its answer to another offer.
  if (link_ == Link::kHeld || link_ == Link::kPausing) return false;
  if (!offer_.accepted) {
    const absl::Status refusal = Marked(
        absl::FailedPreconditionError(
            "this site reviews runs before it joins them (approval, submitters "
            "or hours in its --site file), which requires a coordinator of "
            "Parley 0.3 or later"),
        kPublicMark);
    run_ = message.run();
    term_ = message.term();
    link_ = Link::kUp;
    Leave(refusal.message(), refusal);
    return false;
  }
  const v1::Registered& offer = offer_.message.registered();
  const bool surveys = message.has_survey();
  if (message.run() == offer_.message.run() && surveys != offer.has_spec() &&
      message.registered().spec_hash() == offer.spec_hash() &&
      google::protobuf::util::MessageDifferencer::Equals(
          offer.config(), surveys ? message.survey().config()
                                  : message.registered().config())) {
    return true;
  }
  LoseLink("the run differs from the one that the coordinator offered",
           /*try_next=*/true);
  return false;
}

void SessionMachine::On(session_event::Reviewed& event) {
  if (event.offer != offer_.number || link_ == Link::kLeaving) return;
  if (!event.awaits.ok()) {
    return Leave(event.awaits.status().message(), event.awaits.status());
  }
  offer_.awaits = *std::move(event.awaits);
  // On the full second, so that sites with the same hours stop in one round.
  offer_.next_review = now_ + kReviewEvery -
                       (event.wall_time - absl::UnixEpoch()) % kReviewEvery;
  // A survey is not training, and all sites must be there for it at once.
  if (offer_.message.registered().has_spec()) {
    offer_.closed_until = options_.hours.ClosedUntil(event.wall_time);
  }
}

void SessionMachine::FollowReview() {
  if (link_ == Link::kLeaving || link_ == Link::kOver) {
    offer_.next_review = absl::InfiniteFuture();
    return;
  }
  if (!offer_.awaits) return;
  if (now_ >= offer_.next_review) {
    offer_.next_review = absl::InfiniteFuture();
    effects_.push_back(session_effect::Review{offer_.number, std::nullopt});
  }
  // The round's next task follows the end of this one well within a lease.
  if (job_) round_ends_by_ = now_ + absl::Milliseconds(registered_.lease_ms());
  if (!offer_.awaits->empty() && peer_ >= PeerStage::kRunning) {
    // A peer's part of the model cannot wait for it.
    const absl::Status withdrawn = absl::FailedPreconditionError(
        "the site has left the gossip run, which is no longer approved there");
    Leave(withdrawn.message(), withdrawn);
  } else if (!offer_.awaits->empty()) {
    Hold(v1::SiteNotice::AWAITING_APPROVAL, *offer_.awaits, /*until=*/0);
  } else if (offer_.closed_until && now_ >= round_ends_by_) {
    Hold(v1::SiteNotice::OUTSIDE_HOURS,
         absl::StrCat("outside training hours until ",
                      options_.hours.Format(*offer_.closed_until)),
         absl::ToUnixSeconds(*offer_.closed_until));
  } else if (link_ == Link::kHeld) {
    AcceptOffer();
  }
}

bool SessionMachine::DeclinesTask(const v1::Task& task) {
  if (offer_.closed_until && task.task().round() != last_round_) {
    round_ends_by_ = absl::InfinitePast();
    return true;
  }
  last_round_ = task.task().round();
  return false;
}

void SessionMachine::Hold(v1::SiteNotice::Kind kind, const std::string& reason,
                          int64_t until) {
  DropJob();
  CancelAhead();
  round_ends_by_ = absl::InfinitePast();
  survey_run_.clear();
  survey_request_.Clear();
  surveyed_.reset();
  membership_.Clear();
  const bool offered =
      link_ == Link::kHeld || (offer_.accepted && link_ != Link::kPausing);
  if (!offered || offer_.held_for == reason) return;
  link_ = Link::kHeld;
  link_deadline_ = absl::InfiniteFuture();
  offer_.accepted = false;
  offer_.held_for = reason;
  ClearHoldNotices();
  site_notices_.Set(kind, WithoutValues(reason), offer_.message.run(), until);
  Say(LogLevel::kInfo, WaitsFor());
  v1::ClientMessage message;
  message.mutable_leave()->set_reason(WithoutValues(reason));
  message.mutable_leave()->set_temporary(true);
  Send(std::move(message));
}

void SessionMachine::AcceptOffer() {
  offer_.accepted = true;
  offer_.held_for.clear();
  ClearHoldNotices();
  v1::ClientMessage message;
  *message.mutable_register_() = Hello();
  Send(std::move(message));
  link_ = Link::kWaiting;
  link_deadline_ = now_ + kDialTimeout;
  next_heartbeat_ = absl::InfiniteFuture();
}

void SessionMachine::ClearHoldNotices() {
  site_notices_.Set(v1::SiteNotice::AWAITING_APPROVAL, "", "");
  site_notices_.Set(v1::SiteNotice::OUTSIDE_HOURS, "", "");
}

std::string SessionMachine::HoldText() const {
  if (offer_.held_for.empty()) return "reviewing the coordinator's offer";
  return absl::StrCat(
      "run ", offer_.message.run(), " is on hold: ", offer_.held_for,
      offer_.awaits->empty() ? "" : "; review it with `parley approve`");
}

}  // namespace parley
