#include "tools/shared/await_run.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/status_macros.h"
#include "common/base/visible_text.h"
#include "common/report/run_status.h"
#include "tools/shared/run_folder.h"

namespace parley {
namespace {

constexpr absl::Duration kFirstRetryPause = absl::Milliseconds(50);
constexpr absl::Duration kLongestRetryPause = absl::Seconds(1);

// A broken stream may end with any other code, especially behind a proxy.
bool IsFinalError(const absl::Status& error) {
  return absl::IsNotFound(error) || absl::IsPermissionDenied(error) ||
         absl::IsUnauthenticated(error) || absl::IsInvalidArgument(error);
}

// A coordinator with another folder may give the same name to another run.
bool IsAnotherRun(const v1::RunStatus& before, const v1::RunStatus& now) {
  return before.submit_time() != 0 && now.submit_time() != 0 &&
         before.submit_time() != now.submit_time();
}

class RunFollower {
 public:
  RunFollower(CoordinatorConnection* coordinator, const std::string& run,
              absl::FunctionRef<bool(const WaitEvent&)> on_event,
              const AwaitOptions& options)
      : coordinator_(coordinator),
        on_event_(on_event),
        options_(options),
        may_retry_(options.await_first_response ||
                   coordinator->has_responded()) {
    last_.set_run(run);
  }

  absl::StatusOr<v1::RunStatus> Follow() {
    PARLEY_RETURN_IF_ERROR(CheckFolder());
    while (!done_) {
      const absl::Status error = Watch();
      // The run may have ended before its coordinator could say so.
      if (!done_) PARLEY_RETURN_IF_ERROR(CheckFolder());
      if (!done_) PARLEY_RETURN_IF_ERROR(PrepareRetry(error));
    }
    return last_;
  }

 private:
  void Emit(WaitEvent::Kind kind, std::string message = "") {
    if (done_) return;
    done_ = !on_event_({kind, last_, std::move(message)}) ||
            (kind == WaitEvent::kStatus && HasEnded(last_.state()));
  }

  absl::Status CheckFolder() {
    PARLEY_ASSIGN_OR_RETURN(const std::optional<v1::RunStatus> end,
                            FinalStatusOf(coordinator_->target().name));
    if (!end) return absl::OkStatus();
    if (!last_.run().empty() && last_.run() != end->run()) {
      return absl::NotFoundError(
          absl::StrCat("the run in ", coordinator_->target().name, " is ",
                       end->run(), ", not ", last_.run()));
    }
    last_ = *end;
    Emit(WaitEvent::kStatus);
    done_ = true;
    return absl::OkStatus();
  }

  // Returns why the stream has ended, which matters only unless done_.
  absl::Status Watch() {
    if (may_retry_) PARLEY_RETURN_IF_ERROR(coordinator_->TryConnect());
    PARLEY_ASSIGN_OR_RETURN(const std::string run,
                            coordinator_->ResolveRun(last_.run()));
    absl::Status error = absl::UnavailableError("it closed the connection");
    const auto on_status = [&](const v1::RunStatus& status) {
      if (lost_at_ && IsAnotherRun(last_, status)) {
        error = absl::NotFoundError(absl::StrCat(
            "the coordinator was replaced by one that has another run named ",
            run));
        return false;
      }
      last_ = status;
      may_retry_ = true;
      if (std::exchange(lost_at_, std::nullopt)) {
        Emit(WaitEvent::kReconnected, "the coordinator is responding again");
      }
      Emit(WaitEvent::kStatus);
      return !done_;
    };
    PARLEY_RETURN_IF_ERROR(
        coordinator_->Call(&AdminClient::Watch, run, on_status));
    return error;
  }

  // Pauses before the next attempt, or returns why there is none.
  absl::Status PrepareRetry(const absl::Status& error) {
    if (!may_retry_ || IsFinalError(error)) return error;
    coordinator_->Disconnect();
    const absl::Time now = absl::Now();
    if (!lost_at_) {
      lost_at_ = now;
      Emit(WaitEvent::kDisconnected,
           absl::StrCat("waiting up to ",
                        absl::FormatDuration(options_.patience),
                        " for the coordinator to return: ", error.message()));
    } else if (now - *lost_at_ < options_.patience) {
      Emit(WaitEvent::kRetryFailed, std::string(error.message()));
    } else {
      return absl::UnavailableError(absl::StrCat(
          "the coordinator disconnected before run ", last_.run(),
          " ended, and did not return within ",
          absl::FormatDuration(options_.patience), ": ", error.message()));
    }
    if (!done_) {
      absl::SleepFor(
          std::clamp(now - *lost_at_, kFirstRetryPause, kLongestRetryPause));
    }
    return absl::OkStatus();
  }

  CoordinatorConnection* const coordinator_;
  const absl::FunctionRef<bool(const WaitEvent&)> on_event_;
  const AwaitOptions options_;
  bool may_retry_;
  v1::RunStatus last_;
  std::optional<absl::Time> lost_at_;  // Set while the coordinator is absent.
  bool done_ = false;
};

}  // namespace

absl::StatusOr<v1::RunStatus> AwaitRun(
    CoordinatorConnection& coordinator, const std::string& run,
    absl::FunctionRef<bool(const WaitEvent&)> on_event,
    const AwaitOptions& options) {
  return RunFollower(&coordinator, run, on_event, options).Follow();
}

absl::StatusOr<std::optional<v1::RunStatus>> FinalStatusOf(
    const std::string& target) {
  absl::StatusOr<v1::RunStatus> status = ReadFinalStatus(target);
  if (status.ok()) return std::optional(*std::move(status));
  if (absl::IsInvalidArgument(status.status())) return status.status();
  return std::nullopt;
}

std::string FormatEnd(const v1::RunStatus& status) {
  return absl::StrCat("run ", status.run(), " ",
                      absl::AsciiStrToLower(v1::RunState_Name(status.state())),
                      status.detail().empty() ? "" : ": ",
                      VisibleText(status.detail()));
}

}  // namespace parley
