// What a host tells of its runs, to those who ask and those who watch.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/features/rules/rules.h"
#include "common/report/run_status.h"
#include "server/host/run_host.h"

namespace parley {

absl::StatusOr<RunHost::RunPtr> RunHost::Chosen(const std::string& name) {
  RunPtr chosen;
  const auto rank = [](const HostedRun& run) {
    return run.stage == Stage::kOver ? 0 : run.stage == Stage::kQueued ? 1 : 2;
  };
  for (const RunPtr& run : runs_) {
    if (!name.empty()) {
      if (run->name == name) return run;
    } else if (chosen == nullptr || rank(*run) > rank(*chosen) ||
               (rank(*run) == 0 && rank(*chosen) == 0)) {
      chosen = run;
    }
  }
  if (chosen != nullptr) return chosen;
  return absl::NotFoundError(
      name.empty()
          ? "this coordinator has no runs yet"
          : absl::StrCat("this coordinator has no run \"", name,
                         "\"; list its runs with parley ls HOST:PORT"));
}

v1::RunStatus RunHost::StatusOf(const HostedRun& run) {
  v1::RunStatus status = run.status;
  if (!run.awaits.empty() && run.stage != Stage::kOver) {
    status.set_detail(run.awaits);
  } else if (status.state() == v1::QUEUED) {
    int before = 0;
    for (const RunPtr& other : runs_) {
      if (other.get() == &run) break;
      before += other->stage != Stage::kOver;
    }
    status.set_detail(before == 0
                          ? "starting"
                          : absl::StrCat("queued, ", before, " ahead of it"));
  } else if (!HasEnded(status.state())) {
    const double since =
        absl::ToDoubleSeconds(options_.clock->Now() - run.told_at);
    status.set_seconds(status.seconds() + since);
    if (status.has_eta_seconds()) {
      status.set_eta_seconds(std::max(0.0, status.eta_seconds() - since));
    }
  }
  return status;
}

void RunHost::OnStatus(HostedRun* run, const v1::RunStatus& status) {
  if (HasEnded(status.state())) return;  // End tells it
  MutexLock lock(mu_);
  if (run->stage == Stage::kOver) return;
  const bool stuck = HostedRun::IsStuck(status);
  if (has_queue() && stuck != HostedRun::IsStuck(run->status) && !gone_) {
    if (stuck) {
      LogWarning(
          "run ", run->name,
          " is blocked, so the next queued run may start: ", status.detail());
    }
    setup_->Post([this] {
      BeginNext();
      ReleaseFromStuckSurveys();
    });
  }
  const bool deserted = run->status.clients() > 0 && status.clients() == 0;
  const bool joined = run->status.clients() == 0 && status.clients() > 0;
  const int64_t submit_time = run->status.submit_time();
  run->status = status;
  run->status.set_submit_time(submit_time);
  run->told_at = options_.clock->Now();
  if (status.clients() > 0) run->misfits.clear();
  if (joined) NoteOffers(*run);
  if (deserted && has_queue() && run->stage == Stage::kActive) {
    for (const SessionId id : lobby_.guests()) Asks(*run, *lobby_.Find(id));
  }
  Changed();
  Tell(run->shared_from_this());
}

void RunHost::Tell(RunPtr run) {
  if (run->board.empty()) return;
  sequence_->Post([this, run = std::move(run)] {
    v1::RunStatus latest;
    {
      MutexLock lock(mu_);
      if (run->stage == Stage::kOver) return;
      latest = StatusOf(*run);
    }
    run->board.TellAll(latest);
  });
}

absl::StatusOr<uint64_t> RunHost::Watch(const std::string& name,
                                        StatusCallback on_change) {
  MutexLock lock(mu_);
  PARLEY_ASSIGN_OR_RETURN(const RunPtr run, Chosen(name));
  const uint64_t id = run->board.Add(std::move(on_change));
  watches_[++last_watch_] = {run, id};
  if (run->driver != nullptr) run->driver->HurryChange();
  sequence_->Post([this, run, id] {
    v1::RunStatus status;
    {
      MutexLock lock(mu_);
      status = StatusOf(*run);
    }
    run->board.Tell(id, status);
  });
  return last_watch_;
}

void RunHost::Unwatch(uint64_t id) {
  std::pair<RunPtr, uint64_t> watch;
  {
    MutexLock lock(mu_);
    const auto it = watches_.find(id);
    if (it == watches_.end()) return;
    watch = std::move(it->second);
    watches_.erase(it);
  }
  watch.first->board.Remove(watch.second);
}

absl::StatusOr<std::string> RunHost::FolderOf(const std::string& name) {
  MutexLock lock(mu_);
  const absl::StatusOr<RunPtr> run = Chosen(name);
  if (run.ok()) return (*run)->folder;
  // No other names make folders of the queue, and they lead to no other ones.
  if (has_queue() && IsRunName(name)) return queue_->FolderOf(name);
  return run.status();
}

std::vector<v1::RunStatus> RunHost::Runs() {
  MutexLock lock(mu_);
  std::vector<v1::RunStatus> runs;
  for (const RunPtr& run : runs_) runs.push_back(StatusOf(*run));
  return runs;
}

uint64_t RunHost::AwaitChange(uint64_t seen,
                              std::chrono::steady_clock::time_point deadline) {
  MutexLock lock(mu_);
  while (version_ == seen && changed_.WaitUntil(mu_, deadline)) {
  }
  return version_;
}

void RunHost::Changed() {
  ++version_;
  changed_.SignalAll();
}

}  // namespace parley
