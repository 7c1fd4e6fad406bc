#include "server/host/run_host.h"

#include <functional>

#include "absl/time/clock.h"
#include "common/base/status_macros.h"
#include "common/features/rules/rules.h"
#include "server/host/run_times.h"
#include "server/store/resumed_run.h"

namespace parley {
namespace {

// Returns `ready`, changed so that its transfer keeps the driver alive.
template <typename Ready>
Ready HoldingDriver(Ready ready, DriverRef ref) {
  return
      [ready = std::move(ready), ref = std::move(ref)](auto transfer) mutable {
        if (transfer.ok()) transfer = Hold(*std::move(transfer), ref);
        std::move(ready)(std::move(transfer));
      };
}

}  // namespace

absl::StatusOr<std::unique_ptr<RunHost>> RunHost::Create(
    RunHostOptions options) {
  std::unique_ptr<QueueFolder> folder;
  if (options.has_queue()) {
    PARLEY_ASSIGN_OR_RETURN(folder, QueueFolder::Open(options.folder));
  }
  std::unique_ptr<RunHost> host(
      new RunHost(std::move(options), std::move(folder)));
  if (host->has_queue()) PARLEY_RETURN_IF_ERROR(host->queue_->Restore());
  return host;
}

RunHost::RunHost(RunHostOptions options, std::unique_ptr<QueueFolder> folder)
    : options_(std::move(options)),
      sequences_(options_.clock, options_.control, options_.setup),
      timer_(options_.clock, sequences_.control()),
      router_(
          &options_, &runs_,
          {.on_closed_by_run = std::bind_front(&RunHost::OnClosedByRun, this),
           .on_joined_stuck_survey =
               [this] {
                 sequences_.PostSetup(
                     [this] { scheduler_->ReassignClients(); });
               }}),
      publisher_(&mu_, &runs_, options_.clock, sequences_.control()),
      supervisor_(&options_, &mu_, &runs_, &router_, &publisher_, &sequences_) {
  if (!has_queue()) return;
  queue_ =
      std::make_unique<RunQueue>(std::move(folder), &options_, &mu_, &runs_,
                                 &router_, &publisher_, &sequences_);
  scheduler_ = std::make_unique<RunScheduler>(&options_, &mu_, &runs_, &router_,
                                              &publisher_, &sequences_,
                                              &supervisor_, queue_.get());
  supervisor_.SetQueueListener(scheduler_.get());
}

RunHost::~RunHost() {
  {
    MutexLock lock(mu_);
    runs_.Close();
  }
  sequences_.CloseSetup();
  timer_.Close();
  // Only the setup sequence changes the list, so it is now final.
  for (const RunPtr& run : runs_.all()) supervisor_.DestroyDrivers(*run);
  sequences_.control()->AwaitIdle();
}

absl::Status RunHost::Host(v1::RunConfig config, const std::string& folder,
                           bool resume) {
  const RunPtr run =
      HostedRun::Queued(std::move(config), folder, resume, /*submitted_by=*/"");
  run->stage = RunStage::kStarting;  // There is no queue to wait in.
  if (run->status.submit_time() == 0 && !HasBegun(folder)) {
    run->status.set_submit_time(absl::ToUnixSeconds(absl::Now()));
  }
  PARLEY_RETURN_IF_ERROR(supervisor_.Prepare(run));
  MutexLock lock(mu_);
  runs_.Add(run);
  return absl::OkStatus();
}

absl::Status RunHost::Start(const std::string& address) {
  if (has_queue()) {
    sequences_.PostSetup([this, address] { scheduler_->Start(address); });
    return absl::OkStatus();
  }
  RunPtr run;
  int64_t submit_time = 0;
  {
    MutexLock lock(mu_);
    run = runs_.all().front();
    submit_time = run->status.submit_time();
  }
  if (submit_time > 0 && ReadSubmitTime(run->folder) == 0) {
    PARLEY_RETURN_IF_ERROR(WriteSubmitTime(run->folder, submit_time));
  }
  return supervisor_.Launch(run, address);
}

void RunHost::Shutdown(const std::string& reason, Closure idle) {
  Answers out;
  {
    MutexLock lock(mu_);
    runs_.Close();
    router_.CloseAll(reason, &out);
  }
  std::move(out).Deliver();
  sequences_.PostSetup(std::move(idle));
}

SessionId RunHost::OpenSession(PeerIdentity peer,
                               std::shared_ptr<SessionSink> sink) {
  Answers out;
  SessionId session = 0;
  {
    MutexLock lock(mu_);
    session = router_.Open(std::move(peer), std::move(sink), &out);
  }
  Deliver(std::move(out));
  return session;
}

void RunHost::Receive(SessionId session, v1::ClientMessage message) {
  Answers out;
  {
    MutexLock lock(mu_);
    if (!router_.Receive(session, std::move(message), &out)) return;
  }
  Deliver(std::move(out));
}

void RunHost::CloseSession(SessionId session, const absl::Status& why) {
  MutexLock lock(mu_);
  router_.Close(session, why);
}

void RunHost::OpenDownload(const v1::DownloadRequest& request,
                           DownloadReady ready, BreakOff break_off) {
  auto [driver, ref] = DriverOf(request.task());
  if (driver == nullptr) {
    return std::move(ready)(absl::NotFoundError("there is no such run"));
  }
  driver->OpenDownload(request, HoldingDriver(std::move(ready), std::move(ref)),
                       std::move(break_off));
}

void RunHost::OpenUpload(const v1::TransferHeader& header, UploadReady ready,
                         BreakOff break_off) {
  auto [driver, ref] = DriverOf(header.task());
  if (driver == nullptr) {
    return std::move(ready)(absl::NotFoundError("there is no such run"));
  }
  driver->OpenUpload(header, HoldingDriver(std::move(ready), std::move(ref)),
                     std::move(break_off));
}

std::shared_ptr<RunRelay> RunHost::FindRelay(const std::string& run) {
  v1::TaskId task;
  task.set_run(run);
  const auto [driver, ref] = DriverOf(task);
  return driver == nullptr ? nullptr : driver->FindRelay(run);
}

void RunHost::SubmitAs(const RunViewer& submitter, v1::SubmitRequest request,
                       SubmitDone done) {
  sequences_.PostSetup([this, submitter, request = std::move(request),
                        done = std::move(done)]() mutable {
    if (!has_queue()) {
      return std::move(done)(absl::FailedPreconditionError(
          "this coordinator does not accept submitted runs; start it with "
          "parley-server --queue"));
    }
    std::move(done)(queue_->Submit(submitter, request));
    scheduler_->StartDueRuns();
  });
}

void RunHost::Remove(const std::string& run, RemoveDone done) {
  sequences_.PostSetup([this, run, done = std::move(done)]() mutable {
    if (!has_queue()) {
      return std::move(done)(absl::FailedPreconditionError(
          "this coordinator has no queue; once it has exited, delete its run "
          "with parley rm RUN_FOLDER"));
    }
    std::move(done)(queue_->Remove(run));
  });
}

absl::StatusOr<std::string> RunHost::FolderOf(const std::string& run) {
  MutexLock lock(mu_);
  const absl::StatusOr<RunPtr> known = runs_.Choose(run);
  if (known.ok()) return (*known)->folder;
  // A valid name cannot lead outside the queue's folder.
  if (has_queue() && IsRunName(run)) return queue_->FolderOf(run);
  return known.status();
}

void RunHost::OnClosedByRun(SessionId session, const Guest* back) {
  Answers out;
  {
    MutexLock lock(mu_);
    if (!router_.Release(session, back, &out)) return;
  }
  Deliver(std::move(out));
}

void RunHost::Deliver(Answers out) {
  std::move(out).Deliver();
  if (!has_queue()) return;
  sequences_.control()->Post([this] {
    absl::Time next;
    {
      MutexLock lock(mu_);
      if (runs_.closed()) return;
      next = router_.NextTimer();
    }
    timer_.Set(next, [this] { OnTimer(); });
  });
}

void RunHost::OnTimer() {
  Answers out;
  {
    MutexLock lock(mu_);
    if (runs_.closed()) return;  // The drivers may be gone.
    router_.OnTimer(&out);
  }
  Deliver(std::move(out));
}

std::pair<RunDriver*, DriverRef> RunHost::DriverOf(const v1::TaskId& task) {
  MutexLock lock(mu_);
  const RunPtr run = has_queue() ? runs_.Find(task.run()) : runs_.all().front();
  if (run == nullptr || run->ref == nullptr) return {};
  return {run->driver.get(), run->ref};
}

}  // namespace parley
