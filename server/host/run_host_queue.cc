// A host's runs: how they come in, begin, end and are told of.
#include <algorithm>
#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/features/rules/fault_rules.h"
#include "common/features/rules/validate.h"
#include "common/files/file_io.h"
#include "common/report/run_status.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "common/survey/probe_data.h"
#include "server/aggregators/script_functions.h"
#include "server/host/run_host.h"
#include "server/host/run_removal.h"
#include "server/host/run_times.h"
#include "server/round/run_model.h"
#include "server/run/dismissal.h"
#include "server/store/resumed_run.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

bool IsAbsolute(const std::string& path) {
  return std::filesystem::path(path).is_absolute();
}

// All that is wrong with a submitted run file and its data.
absl::StatusOr<WrittenRun> ReadRun(
    const v1::SubmitRequest& request,
    absl::Span<const CustomStrategy> strategies) {
  const std::vector<std::string> sets(request.sets().begin(),
                                      request.sets().end());
  PARLEY_ASSIGN_OR_RETURN(
      WrittenRun run,
      LoadWrittenText(request.text(), request.path(), sets, request.folder()));
  for (v1::RunConfig* config : {&run.written, &run.config}) {
    config->mutable_tags()->MergeFrom(request.tags());
  }
  PARLEY_RETURN_IF_ERROR(CheckRun(run.config));
  PARLEY_RETURN_IF_ERROR(CheckHasNoFaults(run.config));
  PARLEY_RETURN_IF_ERROR(CheckNeedsNoScript(run.config, strategies));
  PARLEY_RETURN_IF_ERROR(MatchStartModel(&run.config));
  PARLEY_ASSIGN_OR_RETURN(const DataFacts facts, ProbeData(run.config));
  StateFacts(facts, &run.config);
  return run;
}

v1::RunStatus EndOf(v1::RunStatus status, v1::RunState state,
                    std::string detail) {
  status.set_state(state);
  status.set_detail(std::move(detail));
  return status;
}

}  // namespace

void RunHost::OnSetup(Closure f) {
  MutexLock lock(mu_);
  if (!gone_) setup_->Post(std::move(f));
}

RunHost::RunPtr RunHost::MakeRun(v1::RunConfig config, std::string folder,
                                 bool resume,
                                 const std::string& submitted_by) const {
  auto run = std::make_shared<HostedRun>();
  run->name = config.name();
  run->folder = std::move(folder);
  run->resume = resume;
  run->submitted_by = submitted_by;
  run->status.set_run(run->name);
  run->status.set_state(v1::QUEUED);
  run->status.set_rounds(config.stop().rounds());
  run->status.set_folder(run->folder);
  *run->status.mutable_tags() = config.tags();
  run->status.set_submitted_by(submitted_by);
  run->status.set_submit_time(ReadSubmitTime(run->folder));
  run->cohort = config.cohort();
  run->dataset = config.data().dataset();
  run->config = std::move(config);
  return run;
}

absl::Status RunHost::Host(v1::RunConfig config, const std::string& folder,
                           bool resume) {
  const RunPtr run = MakeRun(std::move(config), folder, resume);
  if (run->status.submit_time() == 0 && !HasBegun(folder)) {
    run->status.set_submit_time(absl::ToUnixSeconds(absl::Now()));
  }
  PARLEY_RETURN_IF_ERROR(MakeDriver(run));
  MutexLock lock(mu_);
  runs_.push_back(run);
  return absl::OkStatus();
}

absl::Status RunHost::Start(const std::string& address) {
  RunPtr only;
  int64_t submit_time = 0;
  {
    MutexLock lock(mu_);
    address_ = address;
    if (!has_queue()) only = runs_.front();
    if (only != nullptr) submit_time = only->status.submit_time();
  }
  if (submit_time > 0 && ReadSubmitTime(only->folder) == 0) {
    PARLEY_RETURN_IF_ERROR(WriteSubmitTime(only->folder, submit_time));
  }
  if (only != nullptr) return Launch(only);
  OnSetup([this] {
    RemoveExpired();
    BeginNext();
  });
  return absl::OkStatus();
}

void RunHost::Suspend(const std::string& reason) {
  MutexLock lock(mu_);
  StopDriver(*runs_.front(), [reason](RunDriver& run) { run.Suspend(reason); });
}

void RunHost::Shutdown(const std::string& reason, Closure idle) {
  Answers out;
  {
    MutexLock lock(mu_);
    closed_ = true;
    v1::Goodbye goodbye;
    goodbye.set_reason(reason);
    goodbye.set_retry(true);
    lobby_.CloseAll(goodbye, &out);
    for (auto& [id, routed] : sessions_) {
      routed.run->driver->CloseSession(routed.id, absl::CancelledError());
      out.SendAway(std::move(routed.guest.sink), goodbye, Dismissal(reason));
    }
    sessions_.clear();
  }
  std::move(out).Deliver();
  OnSetup(std::move(idle));
}

// ------------------------------------------------------------------ beginning

void RunHost::Submit(v1::SubmitRequest request, SubmitDone done) {
  // Also where it is too late: `done` is to be called.
  setup_->Post(
      [this, request = std::move(request), done = std::move(done)]() mutable {
        std::move(done)(Enqueue(request));
        BeginNext();
      });
}

absl::StatusOr<v1::SubmitReply> RunHost::Enqueue(
    const v1::SubmitRequest& request) {
  if (!has_queue()) {
    return absl::FailedPreconditionError(
        "this coordinator does not accept submitted runs; start it with "
        "parley-server --queue");
  }
  {
    MutexLock lock(mu_);
    if (closed_)
      return absl::UnavailableError("the coordinator is shutting down");
    if (std::count_if(runs_.begin(), runs_.end(), [](const RunPtr& run) {
          return run->stage == Stage::kQueued;
        }) >= kMaxQueued) {
      return absl::ResourceExhaustedError(
          absl::StrCat("the queue is full: ", kMaxQueued, " runs are waiting"));
    }
  }
  if (!IsAbsolute(request.path()) || !IsAbsolute(request.folder())) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): the path and "
        "folder of a submitted run must be absolute");
  }
  v1::SubmitReply reply;
  absl::StatusOr<WrittenRun> submitted = ReadRun(request, options_.strategies);
  absl::Status added = submitted.status();
  if (added.ok()) ExpectSitesWithDataset(submitted->config);
  if (added.ok()) added = queue_->Add(&*submitted, request.submitted_by());
  if (absl::IsInvalidArgument(added) || !submitted.ok()) {
    reply.set_errors(std::string(added.message()));
    return reply;
  }
  PARLEY_RETURN_IF_ERROR(added);
  v1::RunConfig& config = submitted->config;
  const std::string folder = queue_->FolderOf(config.name());
  const RunPtr run = MakeRun(std::move(config), folder, /*resume=*/true,
                             request.submitted_by());
  if (absl::Status saved = SaveQueue(run->name); !saved.ok()) {
    queue_->Drop(run->name);
    return saved;
  }
  MutexLock lock(mu_);
  reply.set_run(run->name);
  reply.set_folder(run->folder);
  reply.set_position(static_cast<int32_t>(std::count_if(
      runs_.begin(), runs_.end(),
      [](const RunPtr& other) { return other->stage != Stage::kOver; })));
  runs_.push_back(run);
  Changed();
  LogInfo("run ", run->name, " is queued");
  return reply;
}

void RunHost::ExpectSitesWithDataset(v1::RunConfig& config) {
  const std::string& dataset = config.data().dataset();
  const v1::Cohort& cohort = config.cohort();
  if (dataset.empty() || cohort.expected() > 0 || config.has_gossip() ||
      ChecksIn(config)) {
    return;
  }
  MutexLock lock(mu_);
  const int32_t expected =
      std::min(CountAsked(cohort, dataset), config.limits().clients());
  if (expected > cohort.min()) config.mutable_cohort()->set_expected(expected);
}

absl::Status RunHost::SaveQueue(const std::string& added) {
  std::vector<std::string> names, over;
  {
    MutexLock lock(mu_);
    for (const RunPtr& run : runs_) {
      names.push_back(run->name);
      if (run->stage == Stage::kOver) over.push_back(run->name);
    }
  }
  // One whose end could not be written is the next start's again.
  for (const std::string& run : over) {
    if (queue_->IsOver(run)) std::erase(names, run);
  }
  if (!added.empty()) names.push_back(added);
  return queue_->Save(names);
}

void RunHost::BeginNext() {
  while (true) {
    RunPtr next;
    {
      MutexLock lock(mu_);
      if (closed_ || address_.empty()) return;
      int going_on = 0, unfit = 0;
      std::vector<const std::string*> unfinished;  // Earlier runs' folders.
      for (const RunPtr& run : runs_) {
        // A run that starts from another's model waits for the final one.
        const bool due = next == nullptr && run->stage == Stage::kQueued &&
                         std::ranges::none_of(unfinished, [&](auto* folder) {
                           return StartsFrom(run->config, *folder);
                         });
        if (run->stage == Stage::kQueued || run->stage == Stage::kActive ||
            (run->stage == Stage::kEnding && run->driver != nullptr)) {
          unfinished.push_back(&run->folder);
        }
        // One that lacks clients keeps its place, but nobody waits for it.
        if (run->stage == Stage::kActive && HostedRun::IsStuck(run->status) &&
            ++unfit <= kMaxUnfit) {
          continue;
        }
        going_on += run->stage == Stage::kActive ||
                    (run->stage == Stage::kEnding && run->driver != nullptr);
        if (due) next = run;
      }
      if (next == nullptr || going_on >= options_.at_once) return;
      next->stage = Stage::kBeginning;
    }
    const v1::RunConfig config = next->config;  // its driver takes it
    // One that had no room for its address has its driver already.
    absl::Status begun =
        next->driver == nullptr ? MakeDriver(next) : absl::OkStatus();
    if (begun.ok()) begun = Launch(next);
    if (begun.ok()) continue;
    if (IsDiskFull(begun)) return Postpone(next, config, begun);
    v1::RunStatus status;
    {
      MutexLock lock(mu_);
      status = EndOf(next->status, v1::FAILED, std::string(begun.message()));
    }
    LogError("run ", next->name, " cannot start: ", begun.message());
    if (options_.on_unstartable) options_.on_unstartable(status);
    // The folder may be another coordinator's meanwhile.
    if (absl::IsFailedPrecondition(begun)) {
      End(next, std::move(status));
    } else {
      EndUnbegun(next, std::move(status));
    }
  }
}

void RunHost::Postpone(const RunPtr& run, v1::RunConfig config,
                       const absl::Status& why) {
  const std::string awaits =
      absl::StrCat("waiting for disk space in ", run->folder);
  v1::RunStatus stopped;
  {
    MutexLock lock(mu_);
    if (run->awaits.empty()) {
      LogWarning("run ", run->name, ": ", awaits, ": ", why.message());
    }
    run->awaits = awaits;
    run->config = std::move(config);
    if (run->stop_reason.empty()) {
      run->stage = Stage::kQueued;
    } else {
      run->stage = Stage::kEnding;
      stopped = EndOf(run->status, v1::STOPPED, run->stop_reason);
    }
    Changed();
    Tell(run);
  }
  if (!stopped.run().empty()) EndUnbegun(run, std::move(stopped));
  AwaitRoom([this] { BeginNext(); });
}

void RunHost::AwaitRoom(Closure f) {
  sequence_->Post([this, f = std::move(f)]() mutable {
    awaiting_room_.push_back(std::move(f));
    if (room_timer_.pending()) return;
    room_timer_.Set(options_.clock->Now() + absl::Seconds(1), [this] {
      for (Closure& f : std::exchange(awaiting_room_, {})) {
        OnSetup(std::move(f));
      }
    });
  });
}

absl::Status RunHost::MakeDriver(const RunPtr& run) {
  PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<RunDriver> driver,
                          DriverFor(run, std::exchange(run->config, {})));
  driver->Watch([this, run = run.get()](const v1::RunStatus& status) {
    OnStatus(run, status);
  });
  MutexLock lock(mu_);
  run->address = std::make_unique<AddressFile>(run->folder, kAddressFile);
  run->driver = std::move(driver);
  run->ref = DriverRef(run.get(), [this, run](const void*) {
    OnSetup([this, run] { Retire(run); });
  });
  return absl::OkStatus();
}

absl::Status RunHost::Launch(const RunPtr& run) {
  std::string address;
  {
    MutexLock lock(mu_);
    address = address_;
  }
  PARLEY_RETURN_IF_ERROR(run->address->Write(address));
  if (has_queue()) LogInfo("run ", run->name, " is starting in ", run->folder);
  Answers out;
  {
    MutexLock lock(mu_);
    run->stage = Stage::kActive;  // before it can end
    run->awaits.clear();
    run->takes_clients = true;
    NoteOffers(*run);
    PlaceAll(&out);  // First, so that round 1 has all clients that are waiting.
    run->driver->Start();
    if (!run->stop_reason.empty()) run->driver->Stop(run->stop_reason);
  }
  std::move(out).Deliver();
  if (has_queue()) ReleaseFromStuckSurveys();
  return absl::OkStatus();
}

// --------------------------------------------------------------------- ending

void RunHost::OnOver(HostedRun* run) {
  MutexLock lock(mu_);
  run->stage = Stage::kEnding;
  run->takes_clients = false;
}

void RunHost::End(const RunPtr& run, v1::RunStatus status) {
  LogInfo("run ", run->name, " has ended: ", v1::RunState_Name(status.state()),
          ", ", status.detail(), "; ", status.round(), " rounds in ",
          status.seconds(), " s");
  // A restarted coordinator reports the time in the folder too.
  const int64_t written = ReadEndTime(run->folder);
  status.set_end_time(written > 0 ? written : absl::ToUnixSeconds(absl::Now()));
  status.clear_eta_seconds();
  Answers out;
  DriverRef ref;
  {
    MutexLock lock(mu_);
    status.set_submit_time(run->status.submit_time());
    run->stage = Stage::kOver;
    run->status = status;
    sequence_->Post([run, status] { run->board.TellAll(status); });
    if (has_queue()) {  // a lone run's clients still hear that it is over
      ref = std::exchange(run->ref, nullptr);
      run->status.clear_client();  // of many runs
    }
    PlaceAll(&out);
    Forget();
    Changed();
    for (const RunPtr& other : runs_) {
      if (other->stage == Stage::kQueued) Tell(other);
    }
  }
  std::move(out).Deliver();
  ref.reset();
  if (has_queue()) SaveShorterQueue();
  if (has_queue() && options_.on_end) options_.on_end(status);
  RemoveExpired();
}

void RunHost::SaveShorterQueue() {
  absl::Status saved = queue_->CompleteEnds();
  if (saved.ok()) saved = SaveQueue("");
  if (IsDiskFull(saved)) return AwaitRoom([this] { SaveShorterQueue(); });
  if (!saved.ok()) LogError("cannot save the queue: ", saved.message());
}

void RunHost::EndUnbegun(const RunPtr& run, v1::RunStatus status) {
  WriteEnd(status);
  End(run, std::move(status));
}

void RunHost::WriteEnd(const v1::RunStatus& status) {
  const absl::Status written = queue_->WriteEnd(status);
  if (IsDiskFull(written)) {
    AwaitRoom([this, status] { WriteEnd(status); });
  } else if (!written.ok()) {
    LogError(written.message());
  }
}

void RunHost::Forget() {
  int over = 0;
  for (const RunPtr& run : runs_) over += run->stage == Stage::kOver;
  for (auto it = runs_.begin(); over > kMaxOver && it != runs_.end();) {
    if ((*it)->stage == Stage::kOver && (*it)->driver == nullptr) {
      it = runs_.erase(it);
      --over;
    } else {
      ++it;
    }
  }
}

void RunHost::Retire(const RunPtr& run) {
  std::unique_ptr<RunDriver> driver, retired;
  std::unique_ptr<AddressFile> address;
  {
    MutexLock lock(mu_);
    driver = std::move(run->driver);
    retired = std::move(run->retired);
    address = std::move(run->address);
  }
  // Once the folder is unlocked.
  if (options_.keep_runs) OnSetup([this] { RemoveExpired(); });
}

absl::StatusOr<std::string> RunHost::Stop(const std::string& name,
                                          const std::string& reason) {
  MutexLock lock(mu_);
  PARLEY_ASSIGN_OR_RETURN(const RunPtr run, Chosen(name));
  switch (run->stage) {
    case Stage::kQueued: {
      run->stage = Stage::kEnding;
      if (gone_) break;
      setup_->Post(
          [this, run, status = EndOf(run->status, v1::STOPPED, reason)] {
            EndUnbegun(run, status);
          });
      break;
    }
    case Stage::kBeginning:
      run->stop_reason = reason;
      break;
    case Stage::kActive:
      StopDriver(*run, [reason](RunDriver& driver) { driver.Stop(reason); });
      break;
    case Stage::kEnding:
    case Stage::kOver:
      // It may wait for clients that are away.
      if (!has_queue()) run->driver->Stop(reason);
      break;
  }
  return run->name;
}

}  // namespace parley
