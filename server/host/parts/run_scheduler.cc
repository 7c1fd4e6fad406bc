#include "server/host/parts/run_scheduler.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "common/base/log.h"
#include "common/files/file_io.h"

namespace parley {

void RunScheduler::Start(const std::string& address) {
  address_ = address;
  queue_->RemoveExpired();
  StartDueRuns();
}

void RunScheduler::StartDueRuns() {
  while (const RunPtr run = TakeNext()) {
    v1::RunConfig config = run->config;  // Its driver takes the original.
    // A run that had no space for its address file has its driver already.
    absl::Status started =
        run->driver == nullptr ? supervisor_->Prepare(run) : absl::OkStatus();
    if (started.ok()) started = supervisor_->Launch(run, address_);
    if (started.ok()) {
      ReassignClients();
    } else if (IsDiskFull(started)) {
      run->config = std::move(config);
      return Postpone(run, started);
    } else {
      Fail(run, started);
    }
  }
}

void RunScheduler::ReassignClients() {
  Answers out;
  {
    MutexLock lock(*mu_);
    router_->LeaveStuckSurveys(&out);
  }
  std::move(out).Deliver();
}

void RunScheduler::OnCancelled(const RunPtr& run, v1::RunStatus status) {
  queue_->WriteEnd(status);
  CleanUpAfter(supervisor_->End(run, std::move(status)));
}

void RunScheduler::OnStuckChanged() {
  StartDueRuns();
  ReassignClients();
}

void RunScheduler::OnEnded(const v1::RunStatus& status) {
  CleanUpAfter(status);
  StartDueRuns();
}

RunPtr RunScheduler::TakeNext() {
  MutexLock lock(*mu_);
  if (runs_->closed() || address_.empty()) return nullptr;
  RunPtr next;
  int running = 0, stuck = 0;
  std::vector<const std::string*> unfinished;  // Earlier runs' folders.
  for (const RunPtr& run : runs_->all()) {
    const bool active = run->stage == RunStage::kActive;
    if (run->stage == RunStage::kQueued) {
      // A run that starts from another's model waits for the final one.
      const auto needs = [&run](const std::string* folder) {
        return StartsFrom(run->config, *folder);
      };
      if (next == nullptr && std::ranges::none_of(unfinished, needs))
        next = run;
      unfinished.push_back(&run->folder);
    } else if (active ||
               (run->stage == RunStage::kEnding && run->driver != nullptr)) {
      unfinished.push_back(&run->folder);
      // A stuck run keeps its place, but the others do not wait for it.
      const bool skipped = active && run->IsStuck() && ++stuck <= kMaxStuck;
      if (!skipped) ++running;
    }
  }
  if (next == nullptr || running >= options_->at_once) return nullptr;
  next->stage = RunStage::kStarting;
  return next;
}

void RunScheduler::Postpone(const RunPtr& run, const absl::Status& why) {
  std::optional<v1::RunStatus> stopped;
  {
    MutexLock lock(*mu_);
    if (run->wait_reason.empty()) {
      run->ShowWaitForDiskSpace();
      LogWarning("run ", run->name, ": ", run->wait_reason, ": ",
                 why.message());
    }
    if (run->stop_reason.empty()) {
      run->stage = RunStage::kQueued;
    } else {
      run->stage = RunStage::kEnding;
      stopped = run->FinalStatus(v1::STOPPED, run->stop_reason);
    }
    publisher_->NotifyPollers();
    publisher_->NotifyWatchers(run);
  }
  if (stopped) OnCancelled(run, *std::move(stopped));
  sequences_->RetryLater([this] { StartDueRuns(); });
}

void RunScheduler::Fail(const RunPtr& run, const absl::Status& why) {
  v1::RunStatus status;
  {
    MutexLock lock(*mu_);
    status = run->FinalStatus(v1::FAILED, std::string(why.message()));
  }
  LogError("run ", run->name, " cannot start: ", why.message());
  if (options_->on_unstartable) options_->on_unstartable(status);
  // The error may be that the folder belongs to another coordinator.
  const bool is_taken =
      absl::IsFailedPrecondition(why) && run->driver == nullptr &&
      absl::IsFailedPrecondition(FolderLock::Take(run->folder).status());
  if (!is_taken) queue_->WriteEnd(status);
  CleanUpAfter(supervisor_->End(run, std::move(status)));
}

void RunScheduler::CleanUpAfter(const v1::RunStatus& ended) {
  queue_->Compact();
  if (options_->on_end) options_->on_end(ended);
  queue_->RemoveExpired();
}

}  // namespace parley
