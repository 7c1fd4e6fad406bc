#include "server/host/parts/run_supervisor.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/files/file_io.h"
#include "common/report/run_status.h"
#include "common/setup/hooks.h"
#include "server/algorithms/hooks.h"
#include "server/assembly/federated_run.h"
#include "server/assembly/survey_run.h"
#include "server/host/queue_folder.h"
#include "server/host/run_times.h"
#include "server/rendezvous/rendezvous_driver.h"
#include "server/round/run_model.h"
#include "server/run/farewell.h"
#include "server/store/resumed_run.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

// What must precede a run's rounds. One SurveyDriver does all of it.
struct Preliminaries {
  bool any() const { return description || survey || column_comparison; }

  bool description = false;
  bool survey = false;
  bool column_comparison = false;
};

// A run is `fresh` if it has had neither a survey nor a round.
Preliminaries PreliminariesOf(const v1::RunConfig& config, bool fresh) {
  if (!HasModel(config)) return {.description = true};
  return {.description = fresh && ClientsDescribe(config),
          .survey = NeedsSurvey(config),
          .column_comparison = fresh && ComparesColumns(config)};
}

}  // namespace

absl::Status RunSupervisor::Prepare(const RunPtr& run) {
  PARLEY_ASSIGN_OR_RETURN(
      std::unique_ptr<RunDriver> driver,
      MakeDriver(run.get(), std::exchange(run->config, {}), nullptr));
  WatchDriver(*driver, run.get());
  MutexLock lock(*mu_);
  run->address = std::make_unique<AddressFile>(run->folder, kAddressFile);
  run->driver = std::move(driver);
  run->ref = DriverRef(run.get(), [this, run](const void*) {
    sequences_->PostSetup([this, run] {
      DestroyDrivers(*run);
      if (options_->has_queue()) listener_->OnFolderUnlocked();
    });
  });
  return absl::OkStatus();
}

absl::Status RunSupervisor::Launch(const RunPtr& run,
                                   const std::string& address) {
  PARLEY_RETURN_IF_ERROR(run->address->Write(address));
  if (options_->has_queue()) {
    LogInfo("run ", run->name, " is starting in ", run->folder);
  }
  Answers out;
  {
    MutexLock lock(*mu_);
    run->stage = RunStage::kActive;
    run->wait_reason.clear();
    run->takes_clients = true;
    // This comes first, so that round 1 has all clients that are waiting.
    router_->OnRunActive(*run, &out);
    run->driver->Start();
    if (!run->stop_reason.empty()) run->driver->Stop(run->stop_reason);
  }
  std::move(out).Deliver();
  return absl::OkStatus();
}

absl::StatusOr<std::string> RunSupervisor::Stop(const std::string& name,
                                                const std::string& given) {
  // An empty reason would count as no stop.
  const std::string reason = given.empty() ? "stopped" : given;
  RunPtr run;
  bool must_note = false;
  {
    MutexLock lock(*mu_);
    PARLEY_ASSIGN_OR_RETURN(run, runs_->Choose(name));
    must_note = options_->has_queue() && run->stage != RunStage::kEnding &&
                run->stage != RunStage::kEnded;
  }
  // A queue that is restarted before the run has ended would resume it.
  const absl::Status noted =
      must_note ? ReplaceFile(absl::StrCat(run->folder, "/", kStopFile), reason)
                : absl::OkStatus();
  MutexLock lock(*mu_);
  switch (run->stage) {
    case RunStage::kQueued:
      run->stage = RunStage::kEnding;
      sequences_->PostSetup(
          [this, run, status = run->FinalStatus(v1::STOPPED, reason)] {
            listener_->OnCancelled(run, status);
          });
      break;
    case RunStage::kStarting:
      run->stop_reason = reason;
      break;
    case RunStage::kActive:
      StopDriver(*run, [reason](RunDriver& driver) { driver.Stop(reason); });
      break;
    case RunStage::kEnding:
    case RunStage::kEnded:
      // The only run may still be waiting for clients that are away.
      if (!options_->has_queue()) run->driver->Stop(reason);
      break;
  }
  if (noted.ok()) return run->name;
  return absl::FailedPreconditionError(absl::StrCat(
      "run ", run->name,
      " is stopping, but a coordinator that is restarted before it has ended "
      "would resume it: ",
      noted.message()));
}

void RunSupervisor::Suspend(const std::string& reason) {
  MutexLock lock(*mu_);
  StopDriver(*runs_->all().front(),
             [reason](RunDriver& driver) { driver.Suspend(reason); });
}

v1::RunStatus RunSupervisor::End(const RunPtr& run, v1::RunStatus status) {
  LogInfo("run ", run->name, " has ended: ", v1::RunState_Name(status.state()),
          ", ", status.detail(), "; ", status.round(), " rounds in ",
          status.seconds(), " s");
  RemoveFile(absl::StrCat(run->folder, "/", kStopFile)).IgnoreError();
  // A restarted coordinator reports the time in the folder too.
  const int64_t written = ReadEndTime(run->folder);
  status.set_end_time(written > 0 ? written : absl::ToUnixSeconds(absl::Now()));
  status.clear_eta_seconds();
  Answers out;
  {
    MutexLock lock(*mu_);
    status.set_submit_time(run->status.submit_time());
    run->stage = RunStage::kEnded;
    run->status = status;
    publisher_->SendFinalStatus(run, status);
    // Without a queue, the driver stays to tell late clients about the end.
    if (options_->has_queue()) {
      run->ref = nullptr;
      run->status.clear_client();  // The table holds many ended runs.
    }
    router_->OnRunEnded(*run, &out);
    runs_->Trim();
    publisher_->NotifyPollers();
    for (const RunPtr& other : runs_->all()) {
      if (other->stage == RunStage::kQueued) publisher_->NotifyWatchers(other);
    }
  }
  std::move(out).Deliver();
  return status;
}

void RunSupervisor::DestroyDrivers(HostedRun& run) {
  // These are destroyed in reverse order, after the mutex is released, because
  // a driver may call back until then. The address file must go before another
  // coordinator can lock the folder.
  DriverRef ref;
  std::unique_ptr<RunDriver> driver, retired;
  std::unique_ptr<AddressFile> address;
  MutexLock lock(*mu_);
  ref = std::move(run.ref);
  driver = std::move(run.driver);
  retired = std::move(run.retired);
  address = std::move(run.address);
}

absl::StatusOr<std::unique_ptr<RunDriver>> RunSupervisor::MakeDriver(
    HostedRun* run, v1::RunConfig config, const effect::HandOver* surveyed) {
  const std::string prefix = options_->has_queue() ? run->name + ": " : "";
  const bool fresh = surveyed == nullptr && !HasBegun(run->folder);
  if (fresh) {
    // In a queue, the earlier model may not have existed at submission.
    PARLEY_RETURN_IF_ERROR(MatchStartModel(&config));
  }
  Preliminaries preliminaries = PreliminariesOf(config, fresh);
  if (preliminaries.column_comparison && ChecksIn(config)) {
    preliminaries.column_comparison = false;
    LogWarning(prefix,
               "the column names of devices are not compared; if they read CSV "
               "files, list the columns in data.columns");
  }
  if (preliminaries.column_comparison &&
      HooksOf<ServerHooks>().inquiries.empty()) {
    return absl::InvalidArgumentError(
        "comparing the clients' column names needs the module tables, which "
        "this build of Parley lacks; list data.columns, or set data.by_name: "
        "false if the data has no column names");
  }
  // Reports a bad start or test set before clients come.
  if (preliminaries.column_comparison && !config.has_gossip()) {
    const bool reads = config.start().has_file() || config.start().has_run();
    PARLEY_RETURN_IF_ERROR(MakeRunModel(config, reads, nullptr).status());
  }
  FederatedRunOptions options = DriverOptions(run);
  options.config = std::move(config);
  BasicDriverOptions& basic = options;
  if (preliminaries.any()) {
    run->surveying = true;
    return AssembleSurvey(
        std::move(basic), /*awaits_downloads=*/!options_->has_queue(),
        [this, run](effect::HandOver done) {
          sequences_->PostSetup(
              [this, run = run->shared_from_this(), done = std::move(done)] {
                HandOver(run, done);
              });
        });
  }
  if (options.config.has_gossip()) {
    return RendezvousDriver::Create(std::move(basic));
  }
  if (surveyed != nullptr) {
    options.started = surveyed->started;
    options.declined = surveyed->declined;
  }
  options.strategies = options_->strategies;
  options.bridge = options_->bridge;
  options.apps = options_->apps;
  if (!options_->has_queue()) options.linger = kLinger;
  return AssembleFederatedRun(std::move(options));
}

void RunSupervisor::HandOver(const RunPtr& run,
                             const effect::HandOver& surveyed) {
  SurveyDriver* survey = nullptr;
  {
    MutexLock lock(*mu_);
    if (runs_->closed() || run->stage != RunStage::kActive ||
        run->deferred_stop) {
      return;
    }
    run->handing_over = true;
    survey = static_cast<SurveyDriver*>(run->driver.get());
  }
  auto made = MakeDriver(run.get(), surveyed.config, &surveyed);
  if (!made.ok()) {
    MutexLock lock(*mu_);
    run->handing_over = false;
    if (run->deferred_stop) return run->deferred_stop(*survey);
    if (!IsDiskFull(made.status())) {
      return survey->Abort(std::string(made.status().message()));
    }
    run->ShowWaitForDiskSpace();
    return sequences_->RetryLater(
        [this, run, surveyed] { HandOver(run, surveyed); });
  }
  WatchDriver(**made, run.get());
  MutexLock lock(*mu_);
  run->retired = *std::move(made);  // Until the two change places.
  survey->Retire([this, run = run.get()] {
    MutexLock swapping(*mu_);
    if (runs_->closed() || run->stage != RunStage::kActive) return;
    std::swap(run->driver, run->retired);
    run->handing_over = run->surveying = false;
    run->wait_reason.clear();
    router_->OnDriverReplaced(*run);
    run->driver->Start();
    if (run->deferred_stop) run->deferred_stop(*run->driver);
  });
}

void RunSupervisor::StopDriver(HostedRun& run,
                               std::function<void(RunDriver&)> stop) {
  if (!run.handing_over) stop(*run.driver);
  run.deferred_stop = std::move(stop);
}

// The callbacks borrow `run`, which outlives its driver.
FederatedRunOptions RunSupervisor::DriverOptions(HostedRun* run) {
  FederatedRunOptions options;
  options.folder = run->folder;
  options.resume = run->resume;
  options.submitted_by = run->submitted_by;
  options.clock = options_->clock;
  options.control = options_->control;
  options.work = options.parallel = options_->work;
  options.on_over = [this, run] {
    MutexLock lock(*mu_);
    run->stage = RunStage::kEnding;
    run->takes_clients = false;
  };
  options.on_end = [this, run](const v1::RunStatus& status) {
    sequences_->PostSetup([this, run = run->shared_from_this(), status] {
      const v1::RunStatus ended = End(run, status);
      if (options_->has_queue()) listener_->OnEnded(ended);
    });
  };
  if (options_->has_queue()) {
    options.say = [name = run->name](LogLevel level, const std::string& text) {
      Log(level, absl::StrCat(name, ": ", text));
    };
  } else if (options_->on_end) {
    options.on_dismissed = [this, run] {
      sequences_->PostSetup([this, run = run->shared_from_this()] {
        v1::RunStatus status;
        {
          MutexLock lock(*mu_);
          status = run->status;  // End has made it final.
        }
        options_->on_end(status);
      });
    };
  }
  return options;
}

void RunSupervisor::WatchDriver(RunDriver& driver, HostedRun* run) {
  driver.Watch([this, run](const v1::RunStatus& status) {
    if (!HasEnded(status.state())) OnStatus(run, status);  // See End.
  });
}

void RunSupervisor::OnStatus(HostedRun* run, const v1::RunStatus& status) {
  MutexLock lock(*mu_);
  if (run->stage == RunStage::kEnded) return;
  const bool was_stuck = run->IsStuck();
  const int32_t clients_before = run->status.clients();
  run->SetStatus(status, options_->clock->Now());
  if (options_->has_queue() && run->IsStuck() != was_stuck) {
    if (!was_stuck) {
      LogWarning(
          "run ", run->name,
          " is blocked, so the next queued run may start: ", status.detail());
    }
    sequences_->PostSetup([this] { listener_->OnStuckChanged(); });
  }
  router_->OnRunStatus(*run, clients_before);
  publisher_->NotifyPollers();
  publisher_->NotifyWatchers(run->shared_from_this());
}

}  // namespace parley
