#include "client/session/machine/run_offer.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "client/session/discretion.h"
#include "google/protobuf/util/message_differencer.h"

namespace parley::session_internal {

void RunOffer::OnOffer(v1::ServerMessage message) {
  link_->OnOffer(message);
  offer_ = {.message = std::move(message), .number = offer_.number + 1};
  step_->Emit(
      session_effect::Review{offer_.number, offer_.message.registered()});
}

absl::Status RunOffer::OnReviewed(session_event::Reviewed event) {
  if (event.offer != offer_.number || link_->is_ending()) {
    return absl::OkStatus();
  }
  if (!event.awaits.ok()) return event.awaits.status();
  offer_.awaits = *std::move(event.awaits);
  offer_.runs_query = event.runs_query;
  // On the full second, so that sites with the same hours stop in one round.
  offer_.next_review = step_->now() + kReviewEvery -
                       (event.wall_time - absl::UnixEpoch()) % kReviewEvery;
  // A survey is not training, and all sites must be there for it at once.
  if (offer_.message.registered().has_spec()) {
    offer_.closed_until = hours_->ClosedUntil(event.wall_time);
  }
  return absl::OkStatus();
}

RunOffer::Decision RunOffer::Poll(bool has_task) {
  if (link_->is_ending()) offer_.next_review = absl::InfiniteFuture();
  if (link_->is_ending() || !offer_.awaits) return Decision::kNone;
  const absl::Time now = step_->now();
  if (now >= offer_.next_review) {
    offer_.next_review = absl::InfiniteFuture();
    step_->Emit(session_effect::Review{offer_.number, std::nullopt});
  }
  // The round's next task follows the end of this one well within a lease.
  if (has_task) round_ends_by_ = now + run_->lease();
  if (!offer_.awaits->empty()) return Decision::kAwaitApproval;
  return is_outside_hours() && now >= round_ends_by_ ? Decision::kAwaitHours
                                                     : Decision::kTakePart;
}

void RunOffer::Hold() {
  round_ends_by_ = absl::InfinitePast();
  const bool approved = offer_.awaits->empty();
  const std::string reason =
      approved ? absl::StrCat("outside training hours until ",
                              hours_->Format(*offer_.closed_until))
               : *offer_.awaits;
  const bool offered = link_->Is(LinkState::kHeld) ||
                       (offer_.accepted && !link_->Is(LinkState::kBackingOff));
  if (!offered || offer_.held_for == reason) return;
  link_->Hold();
  offer_.accepted = false;
  offer_.held_for = reason;
  ClearNotices();
  if (!offer_.runs_query) {
    link_->SetSiteNotice(
        approved ? v1::SiteNotice::OUTSIDE_HOURS
                 : v1::SiteNotice::AWAITING_APPROVAL,
        reason, offer_.message.run(),
        approved ? absl::ToUnixSeconds(*offer_.closed_until) : 0);
  }
  step_->Log(LogLevel::kInfo, Describe());
  v1::ClientMessage message;
  message.mutable_leave()->set_reason(WithoutValues(reason));
  message.mutable_leave()->set_temporary(true);
  if (offer_.runs_query) {
    message.mutable_leave()->mutable_cause()->set_code(
        v1::Cause::RUNNING_QUERY);
  }
  link_->Send(std::move(message));
}

void RunOffer::Accept(v1::Register registration) {
  offer_.accepted = true;
  offer_.held_for.clear();
  ClearNotices();
  v1::ClientMessage message;
  *message.mutable_register_() = std::move(registration);
  link_->Send(std::move(message));
  link_->AwaitAdmission();
}

void RunOffer::ClearNotices() {
  link_->SetSiteNotice(v1::SiteNotice::AWAITING_APPROVAL, "", "");
  link_->SetSiteNotice(v1::SiteNotice::OUTSIDE_HOURS, "", "");
}

bool RunOffer::AdmitTask(int64_t round) {
  if (is_outside_hours() && round != last_round_) {
    round_ends_by_ = absl::InfinitePast();
    return false;
  }
  last_round_ = round;
  return true;
}

bool RunOffer::Matches(const v1::ServerMessage& message) const {
  const v1::Registered& offer = offer_.message.registered();
  const bool is_survey = message.has_survey();
  return message.run() == offer_.message.run() &&
         is_survey != offer.has_spec() &&
         message.registered().spec_hash() == offer.spec_hash() &&
         google::protobuf::util::MessageDifferencer::Equals(
             offer.config(), is_survey ? message.survey().config()
                                       : message.registered().config());
}

std::string RunOffer::Describe() const {
  if (offer_.held_for.empty()) return "reviewing the coordinator's offer";
  return absl::StrCat("run ", offer_.message.run(),
                      " is on hold: ", offer_.held_for,
                      offer_.awaits->empty() || offer_.runs_query
                          ? ""
                          : "; review it with `parley approve`");
}

}  // namespace parley::session_internal
