#include "client/session/machine/wait_reporter.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace parley::session_internal {
namespace {

std::string WithDetail(const std::string& text, const std::string& detail) {
  return detail.empty() ? text : absl::StrCat(text, ": ", detail);
}

}  // namespace

void WaitReporter::Report() {
  if (IsSpareSession()) return;
  step_->Log(LogLevel::kInfo, Describe());
  reported_at_ = step_->now();
}

void WaitReporter::Poll() {
  if (parts_.link->is_ending() || parts_.link->Is(LinkState::kAway)) {
    next_report_ = absl::InfiniteFuture();
    return;
  }
  const absl::Time now = step_->now();
  const Wait wait = CurrentWait();
  const bool is_new = std::exchange(wait_, wait) != wait;
  if (is_new || notice_ != parts_.link->notice()) {
    notice_ = parts_.link->notice();
    changed_at_ = now;
  }
  if (!is_new && now < next_report_) return;
  next_report_ = now + interval_;
  if (is_new || IsSpareSession()) {
    since_ = now;
    return;
  }
  if (StaysQuiet()) return;
  reported_at_ = now;
  step_->Log(
      LogLevel::kInfo,
      absl::StrCat(Describe(), " (", SecondsText(now - since_), " so far)"));
}

bool WaitReporter::StaysQuiet() const {
  if (reported_at_ < changed_at_ || parts_.tasks->has_job() ||
      parts_.peer->has_started()) {
    return false;
  }
  if (parts_.link->Is(LinkState::kWaiting)) return true;
  const absl::Duration lasted = reported_at_ - since_;
  return lasted >= absl::Minutes(1) &&
         step_->now() - reported_at_ < std::min(lasted, absl::Hours(1));
}

SessionStatus WaitReporter::Status() const {
  const CoordinatorLink& link = *parts_.link;
  const RunOffer& offer = *parts_.offer;
  return {.server = link.server(),
          .connected = !link.is_offline() && !link.Is(LinkState::kAway),
          .run = offer.exists() ? offer.message().run() : parts_.run->name(),
          .activity = link.Is(LinkState::kWaiting) ? link.notice()
                      : link.Is(LinkState::kHeld)  ? offer.held_for()
                                                   : Describe()};
}

WaitReporter::Wait WaitReporter::CurrentWait() const {
  // Dialing and backing off in turn are one wait.
  const LinkState link =
      parts_.link->is_offline() ? LinkState::kDialing : parts_.link->state();
  const JoinedRun::TrainerState trainer = parts_.run->trainer_state();
  const TaskRunner& tasks = *parts_.tasks;
  if (tasks.has_job())
    return {link, trainer, tasks.job_number(), tasks.stage()};
  return {link, trainer, tasks.job_number(), parts_.peer->stage()};
}

bool WaitReporter::IsSpareSession() const {
  return parts_.link->Is(LinkState::kWaiting) && parts_.survey->run().empty() &&
         parts_.request->has_other_runs();
}

std::string WaitReporter::Describe() const {
  const CoordinatorLink& link = *parts_.link;
  if (link.Is(LinkState::kHeld)) return parts_.offer->Describe();
  if (link.Is(LinkState::kAway)) return "waiting for its next check-in";
  if (link.Is(LinkState::kWaiting)) {
    return absl::StrCat("the coordinator at ", link.server(),
                        " has no task yet: ", link.notice());
  }
  if (!link.Is(LinkState::kJoined)) {
    return WithDetail("waiting for the coordinator at " + link.server(),
                      link.last_error());
  }
  if (std::string job = parts_.tasks->Describe(); !job.empty()) return job;
  if (parts_.run->trainer_state() == JoinedRun::TrainerState::kMaking) {
    return "loading data";
  }
  if (std::string peer = parts_.peer->Describe(); !peer.empty()) return peer;
  return WithDetail(parts_.peer->stage() == PeerRelay::Stage::kWaiting
                        ? "waiting for the other peers"
                        : "waiting for a task",
                    link.notice());
}

}  // namespace parley::session_internal
