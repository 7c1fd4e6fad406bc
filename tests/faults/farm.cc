#include "tests/faults/farm.h"

#include <malloc.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <functional>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/session/client_runs.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/files/safetensors.h"
#include "common/report/run_status.h"
#include "server/host/run_host.h"
#include "tests/faults/farm_runs.h"
#include "tests/faults/farm_trainer.h"
#include "tests/faults/virtual_network.h"
#include "tests/faults/virtual_process.h"
#include "tests/support/faulty_disk.h"
#include "tests/support/inline_executor.h"
#include "tools/sim/world.h"

namespace parley {
namespace {

constexpr absl::Duration kRestart = absl::Seconds(5);  // of the supervisor
constexpr absl::Duration kLookEvery = absl::Seconds(5);
constexpr absl::Duration kSilence = absl::Minutes(1);
constexpr absl::Duration kEndsWithin =
    absl::Minutes(30);  // the last fault's end

int64_t HeapBytes() { return static_cast<int64_t>(mallinfo2().uordblks); }

// A place where a client's program is kept running.
struct Post {
  int client;
  VirtualMachine machine;
  struct ClientProcess* process = nullptr;  // null while it is down
  bool lies = false;
  bool closed = false;  // nobody starts it again
};

struct ClientProcess {
  explicit ClientProcess(World* world) : process(world) {}
  VirtualProcess process;
  std::shared_ptr<VirtualPort> port;  // with its transports
  std::unique_ptr<ClientRuns> runs;
  bool done = false;
};

struct CoordinatorProcess {
  explicit CoordinatorProcess(World* world) : process(world) {}
  VirtualProcess process;
  std::unique_ptr<RunHost> host;
  std::set<int> asked;  // runs whose Submit is not answered
};

class Farm {
 public:
  Farm(const Schedule& schedule, const std::string& folder,
       const FarmRecord* undisturbed)
      : schedule_(schedule),
        disk_(folder),
        root_(folder),
        undisturbed_(undisturbed),
        heap_before_(HeapBytes()) {}

  absl::StatusOr<FarmRecord> Play() {
    std::filesystem::create_directory(Folder());
    disk_.SetWatcher([this](const std::string& path) { OnWrite(path); });
    StartCoordinator();
    for (int i = 0; i < kFarmClients; ++i) {
      posts_.push_back(MakePost(i, absl::StrCat("machine-", i)));
      StartClient(posts_.back().get());
    }
    const auto spec = ParameterSpec::Create(DType::kFloat32, {{"w", {5}}});
    PARLEY_RETURN_IF_ERROR(
        WriteSafetensors(root_ + "/start.safetensors", *spec,
                         ParameterVector(DType::kFloat32, 5)));
    for (size_t i = 0; i < RunCount(); ++i) {
      const auto run =
          static_cast<int>((schedule_.seed + i) % std::size(kFarmRuns));
      In(absl::Seconds(i), [this, run] { Submit(run); });
    }
    absl::Duration last;
    for (const Fault& fault : schedule_.faults) {
      In(absl::Seconds(fault.at), [this, fault] { Do(fault); });
      last = std::max(last, absl::Seconds(fault.at + fault.seconds));
    }
    calm_at_ = world_.Now() + last;
    In(kLookEvery, [this] { Look(); });
    if (!world_.Run([this] { return over_; }))
      Wrong("nothing happens any more");
    if (wrong_.ok()) wrong_ = CheckRuns();
    TearDown();
    PARLEY_RETURN_IF_ERROR(wrong_);
    return std::move(record_);
  }

 private:
  // A schedule with faults takes three of the runs, starting at its seed.
  size_t RunCount() const {
    return undisturbed_ == nullptr ? std::size(kFarmRuns) : 3;
  }
  void In(absl::Duration d, Closure f) {
    world_.RunAt(world_.Now() + d, std::move(f));
  }
  void Wrong(const std::string& what) {
    if (wrong_.ok()) {
      wrong_ = absl::InternalError(absl::StrCat(
          absl::FormatDuration(world_.Now() - absl::UnixEpoch()), ": ", what));
    }
    over_ = true;
  }

  // What a run's status told.
  struct Told {
    Told(std::pair<v1::RunState, int64_t> s, absl::Time t) : stands(s), at(t) {}
    std::pair<v1::RunState, int64_t> stands;  // with its round
    absl::Time at;  // when that was new, or the status had words
  };

  // -------------------------------------------------------------- coordinator

  std::string Folder() const { return absl::StrCat(root_, "/", starts_); }

  void StartCoordinator() {
    if (coordinator_ != nullptr || over_) return;
    coordinators_.push_back(std::make_unique<CoordinatorProcess>(&world_));
    CoordinatorProcess* const started = coordinators_.back().get();
    RunHostOptions options;
    options.folder = Folder();
    options.clock = &started->process;
    options.control = started->process.control();
    options.work = started->process.work();
    options.setup = started->process.setup();
    auto host = RunHost::Create(std::move(options));
    absl::Status status = host.status();
    if (status.ok()) {
      started->host = *std::move(host);
      status = started->host->Start("coordinator:1");
    }
    if (!status.ok()) {
      LogWarning("the coordinator does not start: ", status.message());
      coordinators_.pop_back();
      return In(kRestart, [this] { StartCoordinator(); });
    }
    coordinator_ = started;
    network_.Listen(started->host.get());
  }

  // Whatever the old process does from now on, nobody sees: the next one has
  // the files as they are now.
  void KillCoordinator(bool power_failure, double down) {
    if (coordinator_ == nullptr || over_) return;
    CoordinatorProcess* const killed = std::exchange(coordinator_, nullptr);
    const std::string folder = Folder();
    ++starts_;
    if (power_failure) {
      disk_.CopySynced(folder, Folder());
    } else {
      disk_.CopyWritten(folder, Folder());
    }
    network_.Vanish(power_failure ? std::min(absl::Seconds(down),
                                             VirtualNetwork::kUserTimeout)
                                  : absl::Milliseconds(1));
    // For a process that is killed its objects live on, and are to be quiet.
    In(absl::ZeroDuration(), [killed] {
      killed->host->Shutdown("", [] {});
      (void)killed->host->Stop("", "killed");
    });
    In(absl::Seconds(down), [this] { StartCoordinator(); });
    for (const int run : killed->asked) {
      In(kRestart, [this, run] { Submit(run); });
    }
  }

  void EndCoordinator(double down) {
    if (coordinator_ == nullptr) return;
    const auto kill = [this, down, ended = coordinator_] {
      if (coordinator_ == ended) KillCoordinator(false, down);
    };
    coordinator_->host->Shutdown("terminated", [this, kill] {
      In(absl::Seconds(1), kill);  // it lets its last words go out
    });
  }

  void OnWrite(const std::string& path) {
    if (writes_left_ < 0 || !absl::StartsWith(path, Folder())) return;
    if (--writes_left_ < 0) KillCoordinator(false, down_after_write_);
  }

  // ------------------------------------------------------------------ clients

  std::unique_ptr<Post> MakePost(int client, const std::string& machine) {
    return std::make_unique<Post>(
        Post{client, VirtualMachine(&world_, machine, schedule_.seed)});
  }

  void StartClient(Post* post) {
    if (post->process != nullptr || post->closed || over_) return;
    clients_.push_back(std::make_unique<ClientProcess>(&world_));
    ClientProcess* const started = clients_.back().get();
    started->port = std::make_shared<VirtualPort>(VirtualPort{&post->machine});
    SessionDriverOptions options;
    options.servers = {"coordinator:1"};
    options.name = absl::StrCat("client-", post->client);
    options.incarnation = clients_.size();
    options.survey = [this, post](const v1::RunConfig&) {
      world_.Spend(absl::Seconds(2 + 11 * post->client));
      v1::DataSummary summary;
      summary.set_rows(10);
      summary.set_features(2 + post->client);  // The model needs all answers.
      return summary;
    };
    options.log = [post](LogLevel level, absl::string_view text) {
      Log(level, absl::StrCat(post->machine.name(), ": ", text));
    };
    auto runs = ClientRuns::Create(
        std::move(options),
        {.make_transport =
             [this, port = started->port] {
               return network_.MakeTransport(port);
             },
         .clock = &started->process,
         .control = started->process.control(),
         .work = started->process.work()},
        [this, post](const v1::RunConfig&, std::optional<int32_t>)
            -> absl::StatusOr<std::unique_ptr<Trainer>> {
          return std::make_unique<FarmTrainer>(&world_, post->client,
                                               &post->lies);
        });
    PARLEY_CHECK(runs.ok());
    started->runs = *std::move(runs);
    post->process = started;
    started->runs->Start([this, post, started](const absl::Status& status) {
      started->done = true;
      if (post->process != started) return;  // it was killed
      LogInfo(post->machine.name(), " ends: ", status.message());
      post->process = nullptr;
      In(kRestart, [this, post] { StartClient(post); });
    });
  }

  void KillClient(Post* post, absl::Duration notice, double down) {
    if (post->process == nullptr || over_) return;
    ClientProcess* const killed = std::exchange(post->process, nullptr);
    network_.Vanish(killed->port.get(), notice);
    killed->runs->Stop("killed");
    In(absl::Seconds(down), [this, post] { StartClient(post); });
  }

  // --------------------------------------------------------------------- user

  void Submit(int run) {
    if (over_) return;
    const auto again = [this, run] {
      In(kRestart, [this, run] { Submit(run); });
    };
    if (coordinator_ == nullptr) return again();
    CoordinatorProcess* const asked = coordinator_;
    asked->asked.insert(run);
    v1::SubmitRequest request;
    request.set_text(kFarmRuns[run].text);
    request.set_path(
        absl::StrCat(root_, "/", kFarmRuns[run].name, ".textproto"));
    request.set_folder(root_);
    asked->host->Submit(
        request, [=, this](const absl::StatusOr<v1::SubmitReply>& reply) {
          if (coordinator_ != asked) return;  // its user has heard of the end
          asked->asked.erase(run);
          if (!reply.ok()) return again();
          if (!reply->errors().empty()) return Wrong(reply->errors());
          accepted_[reply->run()] = run;
        });
  }

  // ------------------------------------------------------------------- faults

  void Do(const Fault& fault) {
    if (over_) return;
    const absl::Duration d = absl::Seconds(fault.seconds);
    Post* const post = posts_[fault.number % kFarmClients].get();
    VirtualProcess* const coordinator =
        coordinator_ == nullptr ? nullptr : &coordinator_->process;
    VirtualProcess* const client =
        post->process == nullptr ? nullptr : &post->process->process;
    switch (fault.kind) {
      case FaultKind::kKillCoordinator:
        return KillCoordinator(false, fault.seconds);
      case FaultKind::kKillCoordinatorAtWrite:
        writes_left_ = fault.number;
        down_after_write_ = fault.seconds;
        return;
      case FaultKind::kEndCoordinator:
        return EndCoordinator(fault.seconds);
      case FaultKind::kRebootCoordinator:
        return KillCoordinator(true, fault.seconds);
      case FaultKind::kPauseCoordinator:
        if (coordinator != nullptr) coordinator->Pause(d);
        return;
      case FaultKind::kJumpCoordinator:
        if (coordinator != nullptr) coordinator->Jump(d);
        return;
      case FaultKind::kKillClient:
        return KillClient(post, absl::Milliseconds(1), fault.seconds);
      case FaultKind::kRebootClient:
        return KillClient(post, 2 * VirtualNetwork::kUserTimeout,
                          fault.seconds);
      case FaultKind::kPauseClient:
        if (client != nullptr) client->Pause(d);
        return;
      case FaultKind::kJumpClient:
        if (client != nullptr) client->Jump(d);
        return;
      case FaultKind::kTwinClient: {
        posts_.push_back(
            MakePost(post->client, absl::StrCat("twin-", posts_.size())));
        Post* const twin = posts_.back().get();
        StartClient(twin);
        return In(d, [this, twin] {
          twin->closed = true;
          KillClient(twin, absl::Milliseconds(1), 0);
        });
      }
      case FaultKind::kCutToCoordinator:
        return post->machine.Cut(Way::kToCoordinator, d);
      case FaultKind::kCutToClient:
        return post->machine.Cut(Way::kToClient, d);
      case FaultKind::kCutBoth:
        post->machine.Cut(Way::kToCoordinator, d);
        return post->machine.Cut(Way::kToClient, d);
      case FaultKind::kSlowLink:
        return post->machine.Slow(absl::Seconds(3), d);
      case FaultKind::kShakyLink:
        return post->machine.Shake(d);
      case FaultKind::kLyingClient:
        post->lies = true;
        return In(d, [post] { post->lies = false; });
      case FaultKind::kFullDisk:
        disk_.SetRoom(1000 * fault.number);
        return In(d, [this] { disk_.MakeRoom(); });
      case FaultKind::kFailingDisk:
        disk_failed_ = true;
        disk_.Fail("", EIO);
        return In(d, [this] { disk_.Fail("", 0); });
    }
  }

  // --------------------------------------------------------------- invariants

  void Look() {
    if (over_) return;
    In(kLookEvery, [this] { Look(); });
    LogInfo("---- ", absl::FormatDuration(world_.Now() - absl::UnixEpoch()));
    record_.peak_bytes =
        std::max(record_.peak_bytes, HeapBytes() - heap_before_);
    if (world_.Now() > calm_at_ + kEndsWithin) {
      return Wrong(absl::StrCat("it does not end: ",
                                coordinator_ == nullptr
                                    ? "the coordinator is down"
                                    : Described(coordinator_->host->Runs())));
    }
    if (coordinator_ == nullptr || coordinator_->process.paused()) {
      return told_.clear();
    }
    const std::map<std::string, v1::RunStatus> runs = Runs();
    bool ended = accepted_.size() >= RunCount();
    for (const auto& [name, number] : accepted_) {
      const auto run = runs.find(name);
      if (run == runs.end()) {  // the disk may have no room for its status
        ended = false;
        if (world_.Now() <= calm_at_ + kSilence) continue;
        return Wrong(absl::StrCat(name, " is lost"));
      }
      const v1::RunStatus& status = run->second;
      const bool over = HasEnded(status.state());
      ended &= over;
      const auto stands = std::pair(status.state(), status.round());
      Told& told = told_.try_emplace(name, stands, world_.Now()).first->second;
      if (over || !status.detail().empty() ||
          std::exchange(told.stands, stands) != stands) {
        told.at = world_.Now();
      } else if (world_.Now() > told.at + kSilence) {
        return Wrong(absl::StrCat(name, " does not say for what it waits"));
      }
    }
    over_ |= ended && world_.Now() >= calm_at_;
  }

  // Those that were accepted and are not lost.
  std::map<std::string, v1::RunStatus> Runs() {
    std::map<std::string, v1::RunStatus> runs;
    for (v1::RunStatus& run : coordinator_->host->Runs()) {
      if (accepted_.contains(run.run())) runs[run.run()] = std::move(run);
    }
    for (const auto& [name, number] : accepted_) {
      if (runs.contains(name)) continue;
      // A coordinator that is started anew leaves alone what is over.
      const auto status = StatusIn(absl::StrCat(Folder(), "/", name));
      if (status.ok()) {
        runs[name] = *status;
      } else {
        LogWarning(name, ": ", status.status().message());
      }
    }
    return runs;
  }

  absl::Status CheckRuns() {
    record_.models.resize(std::size(kFarmRuns));
    for (const auto& [name, status] : Runs()) {
      const int number = accepted_[name];
      if (status.state() != v1::FINISHED) {
        if (disk_failed_) continue;
        return absl::InternalError(absl::StrCat(
            status.run(), " ended as ", v1::RunState_Name(status.state()), ": ",
            status.detail()));
      }
      std::string& model = record_.models[number];
      model = ModelIn(status.folder());
      if (model.empty()) {
        return absl::InternalError(absl::StrCat(status.run(), " has no model"));
      }
      if (undisturbed_ != nullptr && kFarmRuns[number].waits &&
          model != undisturbed_->models[number] &&
          !LostClientState(status.folder())) {
        return absl::InternalError(
            absl::StrCat(status.run(), " has another model"));
      }
      PARLEY_RETURN_IF_ERROR(CheckRounds(status, kFarmRuns[number]));
    }
    if (undisturbed_ != nullptr &&
        record_.peak_bytes > 4 * undisturbed_->peak_bytes) {
      return absl::InternalError(absl::StrCat("it took ", record_.peak_bytes,
                                              " bytes of memory, undisturbed ",
                                              undisturbed_->peak_bytes));
    }
    return absl::OkStatus();
  }

  // ---------------------------------------------------------------------- end

  // Whatever may wait for a closure is destroyed when none is left.
  void Settle() {
    const bool settled = world_.Run([this] {
      return std::all_of(
                 clients_.begin(), clients_.end(),
                 [](const auto& c) { return c->done && c->process.idle(); }) &&
             std::all_of(coordinators_.begin(), coordinators_.end(),
                         [](const auto& c) { return c->process.idle(); });
    });
    PARLEY_CHECK(settled);
  }

  void TearDown() {
    over_ = true;
    disk_.SetWatcher(nullptr);
    disk_.MakeRoom();
    disk_.Fail("", 0);
    In(absl::ZeroDuration(), [] {});  // there is an event to begin with
    for (const auto& client : clients_) client->runs->Stop("the end");
    Settle();
    for (const auto& client : clients_) client->runs.reset();
    network_.HangUp();
    // What they posted comes first, within a second.
    bool passed = false;
    In(absl::Seconds(1), [&passed] { passed = true; });
    PARLEY_CHECK(world_.Run([&passed] { return passed; }));
    Settle();
    for (const auto& coordinator : coordinators_) coordinator->host.reset();
    world_.Finish();
  }

  const Schedule schedule_;
  FaultyDisk disk_;
  const std::string root_;
  const FarmRecord* const undisturbed_;
  const int64_t heap_before_;
  InlineExecutor pool_;
  World world_{&pool_};
  VirtualNetwork network_{&world_};

  int starts_ = 1;  // of the coordinator; names its folder
  std::vector<std::unique_ptr<CoordinatorProcess>> coordinators_;
  CoordinatorProcess* coordinator_ = nullptr;  // null while it is down
  int writes_left_ = -1;                       // until it is killed
  double down_after_write_ = 0;
  std::vector<std::unique_ptr<Post>> posts_;
  std::vector<std::unique_ptr<ClientProcess>> clients_;

  std::map<std::string, int> accepted_;  // runs
  bool disk_failed_ = false;
  absl::Time calm_at_;                // no fault is left
  std::map<std::string, Told> told_;  // of runs
  absl::Status wrong_;
  bool over_ = false;
  FarmRecord record_;
};

}  // namespace

absl::StatusOr<FarmRecord> PlayFarm(const Schedule& schedule,
                                    const std::string& folder,
                                    const FarmRecord* undisturbed) {
  std::filesystem::remove_all(folder);
  std::filesystem::create_directories(folder);
  return std::make_unique<Farm>(schedule, folder, undisturbed)->Play();
}

}  // namespace parley
