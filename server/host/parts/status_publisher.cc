#include "server/host/parts/status_publisher.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/report/run_status.h"

namespace parley {

absl::StatusOr<uint64_t> StatusPublisher::Watch(const std::string& name,
                                                StatusCallback on_change) {
  MutexLock lock(*mu_);
  PARLEY_ASSIGN_OR_RETURN(const RunPtr run, runs_->Choose(name));
  const uint64_t id = run->watchers.Add(std::move(on_change));
  watches_[++last_watch_] = {run, id};
  if (run->driver != nullptr) run->driver->HurryChange();
  control_->Post([this, run, id] {
    v1::RunStatus status;
    {
      MutexLock lock(*mu_);
      status = ShownStatus(*run);
    }
    run->watchers.Tell(id, status);
  });
  return last_watch_;
}

void StatusPublisher::Unwatch(uint64_t id) {
  std::pair<RunPtr, uint64_t> watch;
  {
    MutexLock lock(*mu_);
    auto node = watches_.extract(id);
    if (node.empty()) return;
    watch = std::move(node.mapped());
  }
  watch.first->watchers.Remove(watch.second);
}

std::vector<v1::RunStatus> StatusPublisher::Runs() {
  MutexLock lock(*mu_);
  std::vector<v1::RunStatus> runs;
  for (const RunPtr& run : runs_->all()) runs.push_back(ShownStatus(*run));
  return runs;
}

uint64_t StatusPublisher::AwaitChange(
    uint64_t seen, std::chrono::steady_clock::time_point deadline) {
  MutexLock lock(version_mu_);
  while (version_ == seen &&
         version_changed_.WaitUntil(version_mu_, deadline)) {
  }
  return version_;
}

void StatusPublisher::NotifyPollers() {
  MutexLock lock(version_mu_);
  ++version_;
  version_changed_.SignalAll();
}

void StatusPublisher::NotifyWatchers(RunPtr run) {
  if (run->watchers.empty()) return;
  control_->Post([this, run = std::move(run)] {
    v1::RunStatus status;
    {
      MutexLock lock(*mu_);
      if (run->stage == RunStage::kEnded) return;
      status = ShownStatus(*run);
    }
    run->watchers.TellAll(status);
  });
}

void StatusPublisher::SendFinalStatus(RunPtr run, v1::RunStatus status) {
  control_->Post([run = std::move(run), status = std::move(status)] {
    run->watchers.TellAll(status);
  });
}

v1::RunStatus StatusPublisher::ShownStatus(const HostedRun& run) {
  v1::RunStatus status = run.status;
  if (!run.wait_reason.empty() && run.stage != RunStage::kEnded) {
    status.set_detail(run.wait_reason);
  } else if (status.state() == v1::QUEUED) {
    int ahead = 0;
    for (const RunPtr& other : runs_->all()) {
      if (other.get() == &run) break;
      ahead += other->stage != RunStage::kEnded;
    }
    status.set_detail(ahead == 0
                          ? "starting"
                          : absl::StrCat("queued, ", ahead, " ahead of it"));
  } else if (!HasEnded(status.state())) {
    const double since = absl::ToDoubleSeconds(clock_->Now() - run.status_time);
    status.set_seconds(status.seconds() + since);
    if (status.has_eta_seconds()) {
      status.set_eta_seconds(std::max(0.0, status.eta_seconds() - since));
    }
  }
  return status;
}

}  // namespace parley
