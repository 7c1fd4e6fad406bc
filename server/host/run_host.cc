#include "server/host/run_host.h"

#include <algorithm>
#include <cstddef>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/files/file_io.h"
#include "common/survey/data_warnings.h"
#include "common/survey/survey.h"
#include "server/assembly/federated_run.h"
#include "server/assembly/survey_run.h"
#include "server/host/run_times.h"
#include "server/registry/registry.h"
#include "server/rendezvous/rendezvous_driver.h"
#include "server/round/run_model.h"
#include "server/run/farewell.h"
#include "server/store/resumed_run.h"

namespace parley {
namespace {

v1::Goodbye OverGoodbye(const std::string& name, const v1::RunStatus& status) {
  const bool failed = status.state() == v1::FAILED;  // Perhaps in its survey.
  v1::Goodbye goodbye =
      FarewellOf(status.state(), failed ? kFailureForSites : status.detail(),
                 /*resumes=*/false);
  goodbye.set_reason(
      absl::StrCat("run ", name, " has ended: ", goodbye.reason()));
  goodbye.set_more_runs(true);
  if (goodbye.run_over()) goodbye.set_final_model(v1::Goodbye::OFFERED);
  return goodbye;
}

// Of a run, that it is told of: it tells people of fewer.
constexpr size_t kMaxMisfits = 100;

bool Excepts(const v1::Register& hello, const std::string& run) {
  const auto& runs = hello.except_runs();
  return std::find(runs.begin(), runs.end(), run) != runs.end();
}

}  // namespace

absl::StatusOr<std::unique_ptr<RunHost>> RunHost::Create(
    RunHostOptions options) {
  std::unique_ptr<QueueFolder> queue;
  std::vector<v1::RunConfig> unfinished;
  if (!options.folder.empty()) {
    PARLEY_ASSIGN_OR_RETURN(queue, QueueFolder::Open(options.folder));
    PARLEY_ASSIGN_OR_RETURN(unfinished, queue->Unfinished());
  }
  std::unique_ptr<RunHost> host(
      new RunHost(std::move(options), std::move(queue)));
  if (!host->has_queue()) return host;
  absl::Status saved = host->queue_->CompleteEnds();
  PARLEY_ASSIGN_OR_RETURN(auto ended,
                          EndedRuns(host->queue_->path(), kMaxOver));
  {
    MutexLock lock(host->mu_);
    for (v1::RunStatus& status : ended) {
      const auto run = std::make_shared<HostedRun>();
      run->name = status.run();
      run->folder = status.folder();
      run->stage = Stage::kOver;
      run->status = std::move(status);
      run->status.set_submit_time(ReadSubmitTime(run->folder));
      run->status.set_end_time(ReadEndTime(run->folder));
      run->status.clear_eta_seconds();
      host->runs_.push_back(run);
    }
    for (v1::RunConfig& config : unfinished) {
      const std::string folder = host->queue_->FolderOf(config.name());
      const std::string submitted_by = host->queue_->SubmitterOf(config.name());
      host->runs_.push_back(host->MakeRun(std::move(config), folder,
                                          /*resume=*/true, submitted_by));
    }
  }
  if (saved.ok()) saved = host->SaveQueue("");
  // The list as it is does as well: those that are over are known by their
  // folders.
  if (IsDiskFull(saved)) {
    host->AwaitRoom([host = host.get()] { host->SaveShorterQueue(); });
  } else if (!saved.ok()) {
    return saved;
  }
  return host;
}

RunHost::RunHost(RunHostOptions options, std::unique_ptr<QueueFolder> queue)
    : options_(std::move(options)),
      queue_(std::move(queue)),
      lobby_(static_cast<size_t>(options_.max_clients) *
             (options_.at_once + 1)),
      sequence_(std::make_unique<Sequence>(options_.control)),
      timer_(options_.clock, sequence_.get()),
      room_timer_(options_.clock, sequence_.get()),
      setup_(std::make_unique<Sequence>(options_.setup)) {}

RunHost::~RunHost() {
  {
    MutexLock lock(mu_);
    closed_ = gone_ = true;
  }
  setup_->AwaitIdle();
  timer_.Close();
  room_timer_.Close();
  std::vector<std::unique_ptr<RunDriver>> drivers;
  std::vector<std::unique_ptr<AddressFile>> addresses;
  std::vector<DriverRef> refs;
  {
    MutexLock lock(mu_);
    for (const RunPtr& run : runs_) {
      drivers.push_back(std::move(run->driver));
      drivers.push_back(std::move(run->retired));
      addresses.push_back(std::move(run->address));
      refs.push_back(std::move(run->ref));
    }
  }
  addresses.clear();  // before another coordinator can have the folders
  drivers.clear();    // they may call until here
  sequence_->AwaitIdle();
}

absl::StatusOr<std::unique_ptr<RunDriver>> RunHost::DriverFor(
    const RunPtr& run, v1::RunConfig config, const effect::HandOver* surveyed) {
  FederatedRunOptions options;
  options.folder = run->folder;
  options.resume = run->resume;
  options.submitted_by = run->submitted_by;
  options.clock = options_.clock;
  options.control = options_.control;
  options.work = options.parallel = options_.work;
  // The run outlives its driver.
  options.on_over = [this, run = run.get()] { OnOver(run); };
  options.on_end = [this, run = run.get()](const v1::RunStatus& status) {
    OnSetup([this, run = run->shared_from_this(), status] {
      End(run, status);
      if (has_queue()) BeginNext();
    });
  };
  if (has_queue()) {
    options.say = [name = run->name](LogLevel level, const std::string& text) {
      Log(level, absl::StrCat(name, ": ", text));
    };
  } else if (options_.on_end) {
    options.on_dismissed = [this, run = run.get()] {
      OnSetup([this, run = run->shared_from_this()] {
        v1::RunStatus status;
        {
          MutexLock lock(mu_);
          status = run->status;  // End was before
        }
        options_.on_end(status);
      });
    };
  }
  const bool fresh = surveyed == nullptr && !HasBegun(run->folder);
  if (surveyed == nullptr && !fresh) {
    for (const std::string& warning : ReadDataWarnings(run->folder)) {
      LogWarning(has_queue() ? absl::StrCat(run->name, ": ") : "", warning);
    }
  }
  // In a queue, the earlier model may not have existed at submission.
  if (fresh) PARLEY_RETURN_IF_ERROR(MatchStartModel(&config));
  const bool describes =
      DescribesOnly(config) || (fresh && ClientsDescribe(config));
  bool compares = fresh && !DescribesOnly(config) && ComparesColumns(config);
  if (ChecksIn(config) && std::exchange(compares, false)) {
    LogWarning(has_queue() ? absl::StrCat(run->name, ": ") : "",
               "the column names of devices are not compared; if they read CSV "
               "files, list the columns in data.columns");
  }
  // Reports a bad start or test set before clients come.
  if (compares && !config.has_gossip()) {
    const bool reads = config.start().has_file() || config.start().has_run();
    PARLEY_RETURN_IF_ERROR(MakeRunModel(config, reads, nullptr).status());
  }
  options.config = std::move(config);
  BasicDriverOptions& basic = options;
  if (describes || compares || NeedsSurvey(options.config)) {
    run->surveying = true;
    return AssembleSurvey(
        std::move(basic), [this, run = run.get()](effect::HandOver result) {
          OnSetup([this, run = run->shared_from_this(),
                   result = std::move(result)] { HandOver(run, result); });
        });
  }
  if (options.config.has_gossip()) {
    return RendezvousDriver::Create(std::move(basic));
  }
  options.started = surveyed != nullptr && surveyed->started;
  options.strategies = options_.strategies;
  options.bridge = options_.bridge;
  if (!has_queue()) options.linger = kLinger;
  return AssembleFederatedRun(std::move(options));
}

void RunHost::HandOver(const RunPtr& run, const effect::HandOver& surveyed) {
  SurveyDriver* survey = nullptr;
  {
    MutexLock lock(mu_);
    if (closed_ || run->stage != Stage::kActive || run->deferred_stop) return;
    run->handing_over = true;
    survey = static_cast<SurveyDriver*>(run->driver.get());
  }
  auto made = DriverFor(run, surveyed.config, &surveyed);
  if (!made.ok()) {
    MutexLock lock(mu_);
    run->handing_over = false;
    if (run->deferred_stop) return run->deferred_stop(*survey);
    if (!IsDiskFull(made.status())) {
      return survey->Abort(std::string(made.status().message()));
    }
    run->awaits = absl::StrCat("waiting for disk space in ", run->folder);
    return AwaitRoom([this, run, surveyed] { HandOver(run, surveyed); });
  }
  (*made)->Watch([this, run = run.get()](const v1::RunStatus& status) {
    OnStatus(run, status);
  });
  MutexLock lock(mu_);
  run->retired = *std::move(made);  // Until the two change places.
  survey->Retire([this, run = run.get()] {
    MutexLock swapping(mu_);
    if (closed_ || run->stage != Stage::kActive) return;
    std::swap(run->driver, run->retired);
    run->handing_over = run->surveying = false;
    run->awaits.clear();
    for (auto& [id, routed] : sessions_) {
      if (routed.run.get() == run) Enter(id, routed.guest, routed.run);
    }
    run->driver->Start();
    if (run->deferred_stop) run->deferred_stop(*run->driver);
  });
}

void RunHost::StopDriver(HostedRun& run, std::function<void(RunDriver&)> stop) {
  if (!run.handing_over) stop(*run.driver);
  run.deferred_stop = std::move(stop);
}

// ------------------------------------------------------------------ sessions

SessionId RunHost::OpenSession(PeerIdentity peer,
                               std::shared_ptr<SessionSink> sink) {
  Answers out;
  SessionId id;
  {
    MutexLock lock(mu_);
    id = ++last_session_;
    if (closed_) {
      v1::Goodbye goodbye;
      goodbye.set_reason("the coordinator is shutting down");
      goodbye.set_retry(true);
      out.SendAway(std::move(sink), goodbye,
                   absl::UnavailableError(goodbye.reason()));
    } else if (has_queue()) {
      lobby_.Open(id, std::move(peer), std::move(sink), options_.clock->Now(),
                  &out);
    } else {
      Enter(id, {std::move(peer), std::move(sink), {}}, runs_.front());
    }
  }
  std::move(out).Deliver();
  SetTimer();
  return id;
}

void RunHost::Receive(SessionId session, v1::ClientMessage message) {
  Answers out;
  {
    MutexLock lock(mu_);
    const auto routed = sessions_.find(session);
    if (routed != sessions_.end()) {
      // After a survey, the session registers again with the run's own driver.
      if (message.has_register_()) routed->second.guest.hello = message;
      if (message.leave().temporary()) {
        routed->second.guest.hello.set_run(routed->second.run->name);
      } else if (message.has_leave()) {
        routed->second.guest.hello.Clear();
      }
      routed->second.run->driver->Receive(routed->second.id,
                                          std::move(message));
      return;
    }
    const Guest* const guest =
        lobby_.Hear(session, std::move(message), options_.clock->Now(), &out);
    if (guest != nullptr && !Place(session, &out)) {
      lobby_.Tell(session, WaitsFor(*guest), &out);
    }
  }
  std::move(out).Deliver();
  SetTimer();
}

void RunHost::CloseSession(SessionId session, const absl::Status& why) {
  MutexLock lock(mu_);
  lobby_.Close(session);
  const auto routed = sessions_.find(session);
  if (routed == sessions_.end()) return;
  routed->second.run->driver->CloseSession(routed->second.id, why);
  sessions_.erase(routed);
}

bool RunHost::Place(SessionId id, Answers* out) {
  const Guest& guest = *lobby_.Find(id);
  const v1::ClientMessage& hello = guest.hello;
  if (hello.run().empty()) {
    const RunPtr run = RunFor(guest);
    if (run == nullptr) return false;
    Enter(id, lobby_.Take(id), run);
    // With this client, a stuck survey may have enough if the others follow.
    if (run->surveying && HostedRun::IsStuck(run->status) && !gone_) {
      setup_->Post([this] { ReleaseFromStuckSurveys(); });
    }
    return true;
  }
  const RunPtr run = Find(hello.run());
  if (run == nullptr) {
    v1::Goodbye goodbye;
    goodbye.set_reason(absl::StrCat("this coordinator has no run '",
                                    Printable(hello.run()), "'"));
    goodbye.set_more_runs(true);
    lobby_.SendAway(id, std::move(goodbye),
                    absl::NotFoundError("there is no such run"), out);
    return true;
  }
  if (run->stage == Stage::kOver) {
    lobby_.SendAway(id, OverGoodbye(run->name, run->status), absl::OkStatus(),
                    out);
    return true;
  }
  if (run->stage != Stage::kActive) return false;
  Enter(id, lobby_.Take(id), run);
  return true;
}

RunHost::RunPtr RunHost::RunFor(const Guest& guest) {
  RunPtr stuck, possible;
  for (const RunPtr& run : runs_) {
    if (run->stage != Stage::kActive ||
        Excepts(guest.hello.register_(), run->name) || !Asks(*run, guest)) {
      continue;
    }
    if (!run->surveying || !HostedRun::IsStuck(run->status)) return run;
    if (stuck == nullptr) stuck = run;
    if (possible == nullptr && CouldGather(*run)) possible = run;
  }
  return possible != nullptr ? possible : stuck;
}

bool RunHost::CouldGather(const HostedRun& run) {
  std::set<std::string> willing, inside, excepting;
  const auto note = [&](const Guest& guest) {
    const v1::Register& client = guest.hello.register_();
    if (!CheckAsked(run.cohort, run.dataset, client).ok()) return;
    (Excepts(client, run.name) ? excepting : willing).insert(client.name());
  };
  for (const SessionId id : lobby_.guests()) note(*lobby_.Find(id));
  for (const auto& [id, routed] : sessions_) {
    note(routed.guest);
    if (routed.run.get() == &run) {
      inside.insert(routed.guest.hello.register_().name());
    }
  }
  for (const std::string& name : excepting) willing.erase(name);
  // A client that reviews runs also excepts one that it has accepted.
  const auto outside = std::ranges::count_if(
      willing, [&](const std::string& name) { return !inside.contains(name); });
  // One that has been released keeps its lease for a while.
  const auto joined =
      std::min<std::ptrdiff_t>(run.status.clients(), std::ssize(inside));
  return std::max(std::ssize(willing), outside + joined) >= run.cohort.min();
}

void RunHost::ReleaseFromStuckSurveys() {
  Answers out;
  {
    MutexLock lock(mu_);
    for (auto it = sessions_.begin(); it != sessions_.end() && !closed_;) {
      const Routed& routed = it->second;
      const bool held = routed.run->surveying &&
                        HostedRun::IsStuck(routed.run->status) &&
                        routed.guest.hello.run().empty();
      const RunPtr other = held ? RunFor(routed.guest) : nullptr;
      if (other == nullptr || other == routed.run ||
          (HostedRun::IsStuck(other->status) &&
           !(other->surveying && CouldGather(*other)))) {
        ++it;
        continue;
      }
      v1::Goodbye goodbye;
      goodbye.set_reason(absl::StrCat(
          "run ", routed.run->name,
          " cannot start yet, so the client should reconnect to join run ",
          other->name));
      goodbye.set_retry(true);
      routed.run->driver->CloseSession(routed.id, absl::CancelledError());
      out.SendAway(routed.guest.sink, goodbye, absl::OkStatus());
      it = sessions_.erase(it);
    }
  }
  std::move(out).Deliver();
}

bool RunHost::Asks(HostedRun& run, const Guest& guest) {
  const v1::Register& client = guest.hello.register_();
  const absl::Status wanted = CheckAsked(run.cohort, run.dataset, client);
  if (wanted.ok()) return true;
  const bool notes =
      run.status.clients() == 0 ? !run.has_offer : !run.dataset.empty();
  if (notes && run.misfits.size() < kMaxMisfits &&
      run.misfits.insert(client.name()).second) {
    run.driver->NoteMisfit(client.name(), std::string(wanted.message()));
  }
  return false;
}

int32_t RunHost::CountAsked(const v1::Cohort& cohort,
                            const std::string& dataset) {
  std::set<std::string> names;
  const auto count = [&](const Guest& guest) {
    const v1::Register& client = guest.hello.register_();
    if (CheckAsked(cohort, dataset, client).ok()) names.insert(client.name());
  };
  for (const SessionId id : lobby_.guests()) count(*lobby_.Find(id));
  for (const auto& [id, routed] : sessions_) count(routed.guest);
  return static_cast<int32_t>(names.size());
}

void RunHost::NoteOffers(HostedRun& run) {
  if (run.dataset.empty() || run.stage != Stage::kActive) return;
  run.has_offer = CountAsked(run.cohort, run.dataset) > 0;
  for (const SessionId id : lobby_.guests()) Asks(run, *lobby_.Find(id));
}

void RunHost::Enter(SessionId id, Guest guest, const RunPtr& run) {
  Routed& routed = sessions_[id];
  routed.run = run;
  routed.guest = guest;
  const v1::ClientMessage hello = guest.hello;
  PeerIdentity peer = guest.peer;
  routed.id = run->driver->OpenSession(
      std::move(peer),
      std::make_shared<HostedSink>(
          run, run->ref, has_queue(), std::move(guest),
          [this, id](const Guest* back) { OnRunClosed(id, back); }));
  if (hello.has_register_()) run->driver->Receive(routed.id, hello);
}

void RunHost::OnRunClosed(SessionId id, const Guest* back) {
  Answers out;
  {
    MutexLock lock(mu_);
    if (sessions_.erase(id) == 0 || back == nullptr) return;
    lobby_.Return(id, *back, options_.clock->Now(), &out);
    if (lobby_.Find(id) != nullptr && !Place(id, &out)) {
      lobby_.Tell(id, WaitsFor(*back), &out);
    }
  }
  std::move(out).Deliver();
  SetTimer();
}

RunHost::RunPtr RunHost::Find(const std::string& name) {
  for (const RunPtr& run : runs_) {
    if (run->name == name) return run;
  }
  return nullptr;
}

std::string RunHost::WaitsFor(const Guest& guest) {
  const std::string& name = guest.hello.run();
  if (!name.empty())
    return absl::StrCat("waiting for run ", name, " to resume");
  const v1::Register& client = guest.hello.register_();
  int active = 0, queued = 0, others = 0, excepted = 0;
  for (const RunPtr& run : runs_) {
    queued += run->stage == Stage::kQueued;
    if (run->stage != Stage::kActive) continue;
    if (!CheckAsked(run->cohort, run->dataset, client).ok()) {
      ++others;
    } else {
      ++(Excepts(client, run->name) ? excepted : active);
    }
  }
  return absl::StrCat(
      "waiting for a run: ", active, " active, ", queued, " queued",
      others == 0 ? ""
                  : absl::StrCat(", ", others, " restricted to other clients"),
      excepted == 0 ? ""
                    : absl::StrCat(", ", excepted,
                                   " that this client has joined or left"));
}

void RunHost::PlaceAll(Answers* out) {
  for (const SessionId id : lobby_.guests()) Place(id, out);
}

void RunHost::SetTimer() {
  if (!has_queue()) return;
  sequence_->Post([this] {
    absl::Time next;
    {
      MutexLock lock(mu_);
      if (gone_) return;
      next = lobby_.NextTimer();
    }
    timer_.Set(next, [this] { OnTimer(); });
  });
}

void RunHost::OnTimer() {
  Answers out;
  {
    MutexLock lock(mu_);
    const absl::Time now = options_.clock->Now();
    lobby_.Tick(now, &out);
    if (lobby_.TakeNotice(now)) {
      for (const RunPtr& run : runs_) NoteOffers(*run);
      for (const SessionId id : lobby_.guests()) {
        lobby_.Tell(id, WaitsFor(*lobby_.Find(id)), &out);
      }
    }
  }
  std::move(out).Deliver();
  SetTimer();
}

// ----------------------------------------------------------------- transfers

std::pair<RunDriver*, DriverRef> RunHost::DriverOf(const v1::TaskId& task) {
  MutexLock lock(mu_);
  const RunPtr run = has_queue() ? Find(task.run()) : runs_.front();
  if (run == nullptr || run->ref == nullptr) return {};
  return {run->driver.get(), run->ref};
}

void RunHost::OpenDownload(const v1::DownloadRequest& request,
                           DownloadReady ready, BreakOff break_off) {
  auto [driver, ref] = DriverOf(request.task());
  if (driver == nullptr) {
    return std::move(ready)(absl::NotFoundError("there is no such run"));
  }
  driver->OpenDownload(
      request,
      [ready = std::move(ready), ref = std::move(ref)](
          absl::StatusOr<std::unique_ptr<ChunkSource>> source) mutable {
        if (source.ok()) source = Hold(*std::move(source), ref);
        std::move(ready)(std::move(source));
      },
      std::move(break_off));
}

void RunHost::OpenUpload(const v1::TransferHeader& header, UploadReady ready,
                         BreakOff break_off) {
  auto [driver, ref] = DriverOf(header.task());
  if (driver == nullptr) {
    return std::move(ready)(absl::NotFoundError("there is no such run"));
  }
  driver->OpenUpload(
      header,
      [ready = std::move(ready), ref = std::move(ref)](
          absl::StatusOr<std::unique_ptr<ChunkSink>> sink) mutable {
        if (sink.ok()) sink = Hold(*std::move(sink), ref);
        std::move(ready)(std::move(sink));
      },
      std::move(break_off));
}

}  // namespace parley
