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
#include <tuple>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/session/client_runs.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/files/safetensors.h"
#include "common/report/run_status.h"
#include "server/host/run_host.h"
#include "tests/faults/charges.h"
#include "tests/faults/eavesdropper.h"
#include "tests/faults/farm_runs.h"
#include "tests/faults/farm_trainer.h"
#include "tests/faults/plain_rounds.h"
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
constexpr char kCoordinatorFolder[] = "/coordinator-";

#if __GLIBC_PREREQ(2, 33)
int64_t HeapBytes() { return static_cast<int64_t>(mallinfo2().uordblks); }
#else
int64_t HeapBytes() { return mallinfo().uordblks; }
#endif

// A place where a client's program is kept running.
struct Post {
  int client;
  VirtualMachine machine;
  struct ClientProcess* process = nullptr;  // null while it is down
  std::string folder = {};                  // of its current process
  std::string name = {};
  bool lies = false;
  bool closed = false;    // nobody starts it again
  CheckInPace pace = {};  // As in the check-in.json of a device.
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
  std::set<const FarmRun*> asked;  // runs whose Submit is not answered
};

class Farm final : private NetworkTap {
 public:
  Farm(const Schedule& schedule, const std::string& folder,
       const FarmRecord* undisturbed, bool logs)
      : schedule_(schedule),
        logs_(logs),
        plan_(PlanOf(schedule, undisturbed == nullptr)),
        disk_(folder),
        root_(folder),
        undisturbed_(undisturbed),
        heap_before_(HeapBytes()) {}

  absl::StatusOr<FarmRecord> Play() {
    std::filesystem::create_directory(Folder());
    disk_.SetWatcher([this](const std::string& path) { OnWrite(path); });
    StartCoordinator();
    for (int i = 0; i < plan_.clients + plan_.empty; ++i) {
      posts_.push_back(MakePost(i, absl::StrCat("machine-", i)));
      StartClient(posts_.back().get());
    }
    const auto spec = ParameterSpec::Create(DType::kFloat32, {{"w", {5}}});
    PARLEY_RETURN_IF_ERROR(
        WriteSafetensors(root_ + "/start.safetensors", *spec,
                         ParameterVector(DType::kFloat32, 5)));
    for (size_t i = 0; i < plan_.runs.size(); ++i) {
      In(absl::Seconds(i), [this, i] { Submit(plan_.runs[i]); });
    }
    absl::Duration last;
    for (const Fault& fault : schedule_.faults) {
      if (fault.trigger) continue;
      In(absl::Seconds(fault.at), [this, fault] { Do(fault); });
      last = std::max(last, absl::Seconds(fault.at + fault.seconds));
    }
    calm_at_ = world_.Now() + last;
    In(kLookEvery, [this] { Look(); });
    if (!world_.Run([this] { return over_; }))
      Wrong("nothing happens any more");
    disk_.Fail("", 0);
    if (wrong_.ok()) wrong_ = CheckRuns();
    TearDown();
    PARLEY_RETURN_IF_ERROR(wrong_);
    return std::move(record_);
  }

 private:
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
    using Stands = std::tuple<v1::RunState, int64_t, int32_t>;
    Told(Stands s, absl::Time t) : stands(s), at(t) {}
    Stands stands;  // with its round and answers
    absl::Time at;  // when that was new, or the status had words
  };

  // -------------------------------------------------------------- coordinator

  std::string Folder() const {
    return absl::StrCat(root_, kCoordinatorFolder, starts_);
  }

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
    told_.clear();  // The next one may repeat a round.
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
    for (const FarmRun* run : killed->asked) {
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
    if (!absl::StartsWith(path, Folder())) return;
    if (absl::StrContains(path, "/secure-sum-")) Reach(SumStep::kSeal);
    if (absl::StrContains(path, "/checkpoint-")) Reach(SumStep::kCheckpoint);
    if (writes_left_ >= 0 && --writes_left_ < 0) {
      KillCoordinator(false, down_after_write_);
    }
  }

  // ------------------------------------------------------------------ clients

  std::unique_ptr<Post> MakePost(int client, const std::string& machine) {
    auto post = std::make_unique<Post>(
        Post{client, VirtualMachine(&world_, machine, schedule_.seed)});
    post->name = absl::StrCat("client-", client);
    if (plan_.state_folders || plan_.ledgers) {
      post->folder = absl::StrCat(root_, "/", machine);
      std::filesystem::create_directory(post->folder);
      PARLEY_CHECK(SyncFolder(post->folder).ok());
    }
    return post;
  }

  void StartClient(Post* post) {
    if (post->process != nullptr || post->closed || over_) return;
    clients_.push_back(std::make_unique<ClientProcess>(&world_));
    ClientProcess* const started = clients_.back().get();
    started->port = std::make_shared<VirtualPort>(
        VirtualPort{&post->machine, post->client});
    SessionDriverOptions options;
    options.servers = {"coordinator:1"};
    options.name = post->name;
    options.incarnation = clients_.size();
    if (plan_.state_folders) options.state_folder = post->folder;
    if (plan_.once) {
      options.once = true;
      options.pace = post->pace;
      options.on_away = [post](const CheckInPace& pace) { post->pace = pace; };
    }
    if (plan_.ledgers) {
      options.site.set_max_epsilon(kSiteEpsilon);
      options.site.set_delta(kSiteDelta);
      options.site.set_ledger(post->folder + "/ledger");
    }
    options.survey = [this, post](const v1::RunConfig&) {
      world_.Spend(absl::Seconds(2 + 11 * post->client));
      v1::DataSummary summary;
      summary.set_rows(10);
      summary.set_features(2 + post->client);  // The model needs all answers.
      if (schedule_.privacy) summary.add_label(post->client % 2);
      return summary;
    };
    options.log = [this, post](LogLevel level, absl::string_view text) {
      if (logs_) Log(level, absl::StrCat(post->machine.name(), ": ", text));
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
        [this, post, port = started->port.get(), number = clients_.size()](
            const v1::RunConfig& config, std::optional<int32_t>)
            -> absl::StatusOr<std::unique_ptr<Trainer>> {
          charges_.OnRun(config);
          if (post->client >= plan_.clients) {
            return absl::InvalidArgumentError("the file has no rows");
          }
          if (config.model().has_trees()) {
            return MakeFarmTreeTrainer(&world_, post->client, config);
          }
          return std::make_unique<FarmTrainer>(
              &world_, post->client, &post->lies,
              plan_.repeatable ? 0 : static_cast<float>(number) / 64,
              [this, port, run = config.name()](Training training) {
                if (schedule_.privacy)
                  eavesdropper_.OnTrained(*port, run, std::move(training));
              });
        });
    PARLEY_CHECK(runs.ok());
    started->runs = *std::move(runs);
    post->process = started;
    started->runs->Start([this, post, started](const absl::Status& status) {
      started->done = true;
      if (post->process != started) return;  // it was killed
      LogInfo(post->machine.name(), " ends: ", status.message());
      post->process = nullptr;
      In(std::max(kRestart, post->pace.absence),
         [this, post] { StartClient(post); });
    });
  }

  void KillClient(Post* post, bool power_failure, double down) {
    if (post->process == nullptr || over_) return;
    ClientProcess* const killed = std::exchange(post->process, nullptr);
    network_.Vanish(killed->port.get(), power_failure
                                            ? 2 * VirtualNetwork::kUserTimeout
                                            : absl::Milliseconds(1));
    if (!post->folder.empty()) {
      const std::string folder =
          std::exchange(post->folder, post->folder + "+");
      power_failure ? disk_.CopySynced(folder, post->folder)
                    : disk_.CopyWritten(folder, post->folder);
    }
    killed->runs->Stop("killed");
    if (plan_.replaces_sites && down > 60 &&
        post == posts_[post->client].get()) {
      post->closed = true;
      const std::string name = absl::StrCat("successor-", posts_.size());
      posts_.push_back(MakePost(post->client, name));
      std::swap(posts_.back(), posts_[post->client]);
      post = posts_[post->client].get();
      post->name = name;
    }
    In(absl::Seconds(down), [this, post] { StartClient(post); });
  }

  // --------------------------------------------------------------------- user

  void Submit(const FarmRun* run) {
    if (over_) return;
    const auto again = [this, run] {
      In(kRestart, [this, run] { Submit(run); });
    };
    if (coordinator_ == nullptr) return again();
    CoordinatorProcess* const asked = coordinator_;
    asked->asked.insert(run);
    v1::SubmitRequest request;
    request.set_text(run->text);
    request.set_path(absl::StrCat(root_, "/", run->name, ".textproto"));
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

  void OnReceive(const VirtualPort& port,
                 const v1::ServerMessage& message) override {
    if (!schedule_.privacy) return;
    if (const auto step = eavesdropper_.OnReceive(port, message)) {
      Reach(*step, &port);
    }
  }
  void OnSend(const VirtualPort& port,
              const v1::ClientMessage& message) override {
    if (!schedule_.privacy) return;
    if (const auto step = eavesdropper_.StepOf(port, message)) {
      Reach(*step, &port);
    }
    if (port.dead) return;
    Require(eavesdropper_.OnSend(port, message));
    if (const auto update = NoisedIn(port, message)) CheckCharged(*update);
  }
  void OnArrival(const VirtualPort& port,
                 const v1::ClientMessage& message) override {
    if (const auto update = NoisedIn(port, message))
      charges_.OnArrived(*update);
  }
  void OnUpload(const VirtualPort& port) override {
    Reach(SumStep::kUpload, &port);
  }
  void OnChunk(const VirtualPort& port, const v1::TaskId& task,
               const ChunkView& chunk) override {
    if (schedule_.privacy) Require(eavesdropper_.OnChunk(port, task, chunk));
    if (plan_.ledgers && !port.dead && !eavesdropper_.IsMasked(port, task)) {
      CheckCharged({port.machine->name(), task.run(), std::string(chunk.data)});
    }
  }

  std::optional<NoisedUpdate> NoisedIn(const VirtualPort& port,
                                       const v1::ClientMessage& message) const {
    if (!plan_.ledgers || over_) return std::nullopt;
    std::string noise = eavesdropper_.NoiseOf(port, message);
    if (noise.empty()) return std::nullopt;
    return NoisedUpdate{port.machine->name(), message.run(), std::move(noise)};
  }
  void CheckCharged(const NoisedUpdate& update) {
    Require(charges_.OnSent(update, [&] {
      const auto post = std::ranges::find(
          posts_, update.site, [](auto& one) { return one->machine.name(); });
      const std::string copy = absl::StrCat(root_, "/synced-", ++copies_);
      disk_.CopySynced((*post)->folder, copy);
      return copy + "/ledger";
    }));
  }
  // Returns whether the run cannot start, because another has had the budget.
  bool LacksBudgetToStart(const v1::RunStatus& status) const {
    return status.round() == 0 && charges_.SharesBudget(status.run()) &&
           absl::StrContains(status.detail(), "max_epsilon");
  }
  // Returns whether the run has ended because it cannot do without a site, with
  // its model and with the command that takes it up again.
  bool HasGivenUp(const v1::RunStatus& status, const FarmRun& run) const {
    const auto says = [&status](const char* text) {
      return absl::StrContains(status.detail(), text);
    };
    // All devices return, so a fleet gives up only if they cannot repeat a sum.
    if (schedule_.fleet &&
        (!says("unfit_seconds") || (plan_.repeatable && !run.noised)))
      return false;
    // A site that the run needs has sent NaN three times in a row.
    const bool has_liar =
        std::ranges::count(schedule_.faults, FaultKind::kLyingClient,
                           &Fault::kind) > 0;
    if (has_liar && status.cause().code() == v1::Cause::DIVERGED)
      return says("failed repeatedly") && says("parley-server --");
    // A run whose own budget is spent finishes, unless a sum is still sealed.
    if (says("unfit_seconds") && says("run's privacy budget")) return false;
    return !run.waits && says("parley-server --") &&
           (says("secure sum cannot be repeated") || says("unfit_seconds")) &&
           (status.round() == 0 || !ModelIn(status.folder()).empty());
  }

  // Starts the faults that wait for this message, or without a port, this call
  // to the disk.
  void Reach(SumStep step, const VirtualPort* port = nullptr) {
    const Trigger now = {step, reached_[step]++};
    for (Fault fault : schedule_.faults) {
      if (fault.trigger != now) continue;
      const bool of_client = fault.kind >= FaultKind::kKillClient &&
                             fault.kind <= FaultKind::kLyingClient;
      if (of_client && port != nullptr) fault.number += port->client;
      calm_at_ = std::max(
          calm_at_, world_.Now() + absl::Seconds(fault.at + fault.seconds));
      // The coordinator's work must not post to other processes.
      if (fault.at == 0 && (port != nullptr || !of_client)) {
        Do(fault);
      } else {
        In(absl::Seconds(fault.at), [this, fault] { Do(fault); });
      }
    }
  }

  void CountLoss(const Fault& fault, const Post& post) {
    StepLosses& losses = record_.losses[static_cast<int>(fault.trigger->step)];
    losses.coordinator += coordinator_ != nullptr &&
                          (fault.kind == FaultKind::kKillCoordinator ||
                           fault.kind == FaultKind::kRebootCoordinator);
    losses.client +=
        post.process != nullptr && (fault.kind == FaultKind::kKillClient ||
                                    fault.kind == FaultKind::kRebootClient);
  }

  void Do(const Fault& fault) {
    if (over_) return;
    const absl::Duration d = absl::Seconds(fault.seconds);
    Post* const post = posts_[fault.number % plan_.clients].get();
    if (fault.trigger) CountLoss(fault, *post);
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
        return KillClient(post, false, fault.seconds);
      case FaultKind::kRebootClient:
        return KillClient(post, true, fault.seconds);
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
        twin->name = post->name;
        StartClient(twin);
        return In(d, [this, twin] {
          twin->closed = true;
          KillClient(twin, false, 0);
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
        disk_.SetRoom(1000 * fault.number, kCoordinatorFolder);
        return In(d, [this] { disk_.MakeRoom(); });
      case FaultKind::kFailingDisk:
        disk_failed_ = true;
        disk_.Fail(kCoordinatorFolder, EIO);
        return In(d, [this] { disk_.Fail("", 0); });
    }
  }

  // --------------------------------------------------------------- invariants

  void Require(const absl::Status& status) {
    if (!status.ok()) Wrong(std::string(status.message()));
  }

  void Look() {
    if (over_) return;
    In(kLookEvery, [this] { Look(); });
    LogInfo("---- ", absl::FormatDuration(world_.Now() - absl::UnixEpoch()));
    if (!schedule_.privacy) {  // The eavesdropper's memory would count, too.
      record_.peak_bytes =
          std::max(record_.peak_bytes, HeapBytes() - heap_before_);
    }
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
    bool ended = accepted_.size() >= plan_.runs.size();
    for (const auto& [name, number] : accepted_) {
      const auto run = runs.find(name);
      if (run == runs.end()) {  // the disk may have no room for its status
        ended = false;
        if (world_.Now() <= calm_at_ + kSilence) continue;
        return Wrong(absl::StrCat(name, " is lost"));
      }
      const v1::RunStatus& status = run->second;
      const bool over = HasEnded(status.state()) || LacksBudgetToStart(status);
      ended &= over;
      // A round that repeats its secure sum is long, but its answers show.
      const Told::Stands stands = {status.state(), status.round(),
                                   schedule_.privacy ? status.done() : 0};
      Told& told = told_.try_emplace(name, stands, world_.Now()).first->second;
      if (over || !status.detail().empty() ||
          std::exchange(told.stands, stands) != stands) {
        told.at = world_.Now();
      } else if (world_.Now() > told.at + kSilence) {
        return Wrong(absl::StrCat(name, " does not say for what it waits"));
      }
    }
    over_ |= ended && (schedule_.privacy || world_.Now() >= calm_at_);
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
    PARLEY_RETURN_IF_ERROR(
        eavesdropper_.CheckOpenedSums(plan_.repeatable, schedule_.fleet));
    for (const auto& [name, status] : Runs()) {
      const FarmRun& run = *accepted_[name];
      if (status.state() != v1::FINISHED) {
        if (disk_failed_ || LacksBudgetToStart(status) ||
            HasGivenUp(status, run)) {
          continue;
        }
        return absl::InternalError(absl::StrCat(
            status.run(), " ended as ", v1::RunState_Name(status.state()), ": ",
            status.detail()));
      }
      std::string& model = record_.models[run.name];
      model = ModelIn(status.folder());
      if (model.empty()) {
        return absl::InternalError(absl::StrCat(status.run(), " has no model"));
      }
      if (undisturbed_ != nullptr && run.waits &&
          model != undisturbed_->models.at(run.name) &&
          !LostClientState(status.folder())) {
        return absl::InternalError(
            absl::StrCat(status.run(), " has another model"));
      }
      PARLEY_RETURN_IF_ERROR(CheckRounds(status, run));
      if (schedule_.privacy) {
        PARLEY_RETURN_IF_ERROR(CheckPlainRounds(status, eavesdropper_));
        PARLEY_RETURN_IF_ERROR(charges_.CheckEpsilon(status));
      }
    }
    // The farm keeps every process, and devices start many.
    if (undisturbed_ != nullptr && !schedule_.fleet &&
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
  const bool logs_;
  const FarmPlan plan_;
  FaultyDisk disk_;
  const std::string root_;
  const FarmRecord* const undisturbed_;
  const int64_t heap_before_;
  InlineExecutor pool_;
  World world_{&pool_};
  VirtualNetwork network_{&world_, this};
  Eavesdropper eavesdropper_{plan_.state_folders};
  std::map<SumStep, int> reached_;
  Charges charges_;
  int copies_ = 0;  // Of ledgers.

  int starts_ = 1;  // of the coordinator; names its folder
  std::vector<std::unique_ptr<CoordinatorProcess>> coordinators_;
  CoordinatorProcess* coordinator_ = nullptr;  // null while it is down
  int writes_left_ = -1;                       // until it is killed
  double down_after_write_ = 0;
  std::vector<std::unique_ptr<Post>> posts_;
  std::vector<std::unique_ptr<ClientProcess>> clients_;

  std::map<std::string, const FarmRun*> accepted_;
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
                                    const FarmRecord* undisturbed, bool logs) {
  std::filesystem::remove_all(folder);
  std::filesystem::create_directories(folder);
  return std::make_unique<Farm>(schedule, folder, undisturbed, logs)->Play();
}

}  // namespace parley
