#include "tools/sim/simulator.h"

#include <algorithm>
#include <atomic>
#include <cmath>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/sdk/private_trainer.h"
#include "client/session/config_trainer.h"
#include "client/session/personal_model_file.h"
#include "client/session/session_driver.h"
#include "common/base/executor.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/config/measured_rounds.h"
#include "common/config/run_queries.h"
#include "common/config/run_text.h"
#include "common/features/client_state.h"
#include "common/features/personal.h"
#include "common/files/file_io.h"
#include "common/files/safetensors.h"
#include "common/report/round_ranking.h"
#include "common/setup/facts.h"
#include "common/setup/model_notes.h"
#include "common/setup/probe_data.h"
#include "server/assembly/federated_run.h"
#include "server/round/personal_start.h"
#include "server/round/run_model.h"
#include "server/store/resumed_run.h"
#include "tools/sim/client_name.h"
#include "tools/sim/gossip_simulator.h"
#include "tools/sim/part_trainers.h"
#include "tools/sim/simulated_fleet.h"
#include "tools/sim/world.h"

namespace parley {
namespace {

// What trainers and the thread of the world tell each other of work that takes
// long.
struct WorkMeter {
  std::atomic<int64_t> round = 0;
  std::atomic<double> share = 0;  // done of it
};

// Trains as another does, and takes virtual time for it.
class TimedTrainer final : public Trainer, private PrivateTrainer {
 public:
  // `interrupted` breaks off what it does. It and `meter` are borrowed. A task
  // takes `task` besides the time of its steps.
  TimedTrainer(std::unique_ptr<Trainer> trainer, World* world,
               absl::Duration step, absl::Duration task,
               const std::atomic<bool>* interrupted, WorkMeter* meter)
      : trainer_(std::move(trainer)),
        world_(world),
        step_(step),
        task_(task),
        interrupted_(interrupted),
        meter_(meter) {}

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    auto result = trainer_->Train(StartWork(task), parameters);
    EndWork(result.ok() ? result->local_steps : 0);
    return result;
  }
  absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) override {
    return trainer_->Evaluate(task, parameters);
  }
  PrivateTrainer* AsPrivate() override {
    return trainer_->AsPrivate() != nullptr ? this : nullptr;
  }
  SumTrainer* AsSums() override { return trainer_->AsSums(); }

 private:
  const std::string& RowsDigest() override {
    return trainer_->AsPrivate()->RowsDigest();
  }
  absl::Status TrainPrivately(const TrainTask& task, const PrivateSteps& steps,
                              ParameterVector& parameters) override {
    absl::Status status = trainer_->AsPrivate()->TrainPrivately(
        StartWork(task), steps, parameters);
    EndWork(status.ok() ? steps.steps : 0);
    return status;
  }
  absl::StatusOr<double> ShareStep(const TrainTask& task,
                                   const PrivateSteps& step,
                                   const ParameterVector& parameters,
                                   ParameterVector& change) override {
    auto result = trainer_->AsPrivate()->ShareStep(StartWork(task), step,
                                                   parameters, change);
    EndWork(result.ok() ? 1 : 0);
    return result;
  }
  absl::StatusOr<UnitEvaluation> EvaluateUnits(
      const TrainTask& task, const ParameterVector& parameters) override {
    return trainer_->AsPrivate()->EvaluateUnits(task, parameters);
  }

  TrainTask StartWork(TrainTask task) {
    // The task's own flag would be seen or not as real threads have it, and the
    // virtual time that the task takes must not depend on that.
    task.cancelled = interrupted_;
    task.fraction = &meter_->share;
    meter_->share = 0;
    meter_->round = task.round;
    return task;
  }
  void EndWork(int64_t steps) {
    meter_->share = 1;
    if (steps > 0) world_->Spend(task_ + step_ * steps);
  }

  const std::unique_ptr<Trainer> trainer_;
  World* const world_;
  const absl::Duration step_;
  const absl::Duration task_;
  const std::atomic<bool>* const interrupted_;
  WorkMeter* const meter_;
};

struct Member {
  std::string name;
  std::optional<int32_t> part;
};

Member MemberOf(const v1::RunConfig& config, int64_t index, int64_t parts) {
  Member member = {ClientNameOf(index, parts), std::nullopt};
  if (config.data().has_train()) member.part = static_cast<int32_t>(index);
  return member;
}

// All parts in turn, or who took part in a recorded run.
absl::StatusOr<std::vector<Member>> MembersOf(const SimulatorOptions& options,
                                              int64_t parts) {
  std::vector<Member> members;
  const bool has_parts = options.config.data().has_train();
  if (options.script.empty()) {
    PARLEY_ASSIGN_OR_RETURN(const std::vector<int64_t> asked,
                            AskedHere(options.config, parts));
    for (const int64_t i : asked) {
      members.push_back(MemberOf(options.config, i, parts));
    }
    return members;
  }
  std::map<std::string, std::optional<int32_t>> recorded;
  for (const v1::RoundOpened& round : options.script) {
    for (const v1::CohortMember& member : round.cohort()) {
      recorded[member.client()] =
          member.has_part() ? std::optional(member.part()) : std::nullopt;
    }
  }
  for (auto& [name, part] : recorded) {
    if (has_parts && !(part.has_value() && *part >= 0 && *part < parts)) {
      return absl::FailedPreconditionError(absl::StrCat(
          "cannot replay this run: client ", name,
          " trained on its own data, which is not available here"));
    }
    members.push_back({name, part});
  }
  return members;
}

struct SimulatedClient {
  std::unique_ptr<InProcessTransport> transport;
  std::unique_ptr<SessionDriver> session;
};

// What a run needs, in the order in which it may go.
struct Federation {
  explicit Federation(int threads) : pool(threads), world(&pool) {}

  // The others could wait for a failed client in virtual time without end.
  void Fail(const absl::Status& error) {
    client_error.Update(error);
    driver->Stop("a client failed");
  }

  std::atomic<bool> interrupted = false;
  std::deque<WorkMeter> meters;  // one a client
  ThreadPool pool;
  World world;
  std::unique_ptr<RoundDriver> driver;
  std::shared_ptr<const ParameterVector> personal_start;  // May be null.
  std::vector<SimulatedClient> clients;
  std::optional<SimulatedFleet> fleet;  // It takes the place of `clients`.
  int64_t clients_running = 0;
  bool driver_running = true;
  absl::Status client_error;  // the first
  v1::RunStatus status;
};

// On the thread of the world, often.
class Watcher {
 public:
  Watcher(const SimulatorOptions* options, Federation* federation)
      : options_(*options), federation_(*federation) {}

  void RoundIsOver(int64_t round) {
    AskWhetherToGoOn();
    ask_after_ = absl::Now() + kRoundGrace;
    // What may take long has to be broken off, and so needs the other thread.
    const bool brief = federation_.world.TakeWorkTime() <
                       (options_.threads == 1 ? kBriefAlone : kBriefShared);
    federation_.world.set_works_itself(brief && !options_.make_trainer &&
                                       !MayTakeLonger(round + 1));
  }

  void Look() {
    if (absl::Now() >= ask_after_) AskWhetherToGoOn();
    if (!options_.on_share || absl::Now() < next_) return;
    next_ = absl::Now() + kShareEvery;
    int64_t round = 0;
    double done = 0;
    for (const WorkMeter& meter : federation_.meters) {
      if (meter.round > round) {
        round = meter.round;
        done = 0;
      }
      if (meter.round == round) done += std::max(0.0, meter.share.load());
    }
    const double share = done / static_cast<double>(federation_.meters.size());
    if (share > 0 && share < 1) options_.on_share(share);
  }

 private:
  static constexpr absl::Duration kShareEvery = absl::Milliseconds(100);
  // A round that ends within this is not broken off, which would cost it what
  // is measured of it.
  static constexpr absl::Duration kRoundGrace = absl::Milliseconds(500);
  // The work of a round that is not worth handing to one thread, and to
  // several.
  static constexpr absl::Duration kBriefAlone = absl::Milliseconds(50);
  static constexpr absl::Duration kBriefShared = absl::Microseconds(300);

  void AskWhetherToGoOn() {
    if (options_.keep_going && !federation_.interrupted &&
        !options_.keep_going()) {
      federation_.interrupted = true;
      federation_.driver->Stop("interrupted");
    }
  }

  // Where the direction is measured centralized descent catches up.
  bool MayTakeLonger(int64_t round) const {
    const v1::DirectionGap& gap = options_.config.diagnostics().direction_gap();
    return round >= options_.config.stop().rounds() ||
           (gap.centralized() && IsMeasured(round, gap.per_decade()));
  }

  const SimulatorOptions& options_;
  Federation& federation_;
  absl::Time next_ = absl::Now() + kShareEvery;
  absl::Time ask_after_ = absl::InfinitePast();
};

// Simulated clients are stopped before they hear which round was the best.
absl::Status RestoreBestPersonalModels(const SimulatorOptions& options,
                                       const std::vector<Member>& members) {
  if (!options.save_personal || options.folder.empty()) return absl::OkStatus();
  FileNotes notes = ReadFileNotes(absl::StrCat(options.folder, "/", kBestFile))
                        .value_or(FileNotes());
  int64_t best = 0;
  if (!absl::SimpleAtoi(notes[kRoundNote], &best)) return absl::OkStatus();
  for (const Member& member : members) {
    const absl::Status restored = RestoreBestPersonalModel(
        PersonalModelPath(options.folder, member.name), best);
    // A sampled client may have had no task until after that round.
    if (!absl::IsNotFound(restored)) PARLEY_RETURN_IF_ERROR(restored);
  }
  return absl::OkStatus();
}

// `session` has at least the incarnation.
absl::StatusOr<std::unique_ptr<SessionDriver>> MakeSession(
    const SimulatorOptions& options, const MakeTrainer& make_trainer,
    int64_t index, int64_t clients, const Member& member,
    SessionDriverOptions&& session, CoordinatorTransport* transport,
    Federation* federation) {
  const std::string& name = member.name;
  World* world = &federation->world;
  session.servers = {"coordinator"};
  session.name = name;
  session.software = "parley simulate";
  session.wants_part = member.part.has_value();
  session.part = member.part;
  session.fetches_model = false;
  session.may_restart = false;
  session.personal_start = federation->personal_start;
  if (options.save_personal && !options.folder.empty()) {
    session.save_model = PersonalModelPath(options.folder, name);
  }
  session.log = [name, say = options.say](LogLevel level,
                                          absl::string_view text) {
    if (level == LogLevel::kInfo) return;  // thousands of clients join
    const std::string line = absl::StrCat(name, ": ", text);
    say ? say(level, line) : Log(level, line);
  };
  const double speed = SlownessOf(options, name, index, clients);
  return SessionDriver::Create(
      std::move(session),
      {.transport = transport,
       .clock = world,
       .control = world->control(),
       .work = world->work()},
      [&make_trainer, data = member.part.value_or(index), world, speed,
       task = options.devices.train_time * speed,
       interrupted = &federation->interrupted,
       meter = &federation->meters.back()](
          const v1::RunConfig&,
          std::optional<int32_t>) -> absl::StatusOr<std::unique_ptr<Trainer>> {
        PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<Trainer> trainer,
                                make_trainer(data));
        return std::make_unique<TimedTrainer>(std::move(trainer), world,
                                              absl::Milliseconds(speed), task,
                                              interrupted, meter);
      });
}

absl::Status AddClient(const SimulatorOptions& options,
                       const MakeTrainer& make_trainer, int64_t index,
                       int64_t clients, const Member& member,
                       Federation* federation) {
  SimulatedClient client;
  client.transport =
      std::make_unique<InProcessTransport>(InProcessTransport::Options{
          .world = &federation->world,
          .coordinator = federation->driver.get(),
          .client = member.name,
          .faults = options.faults ? options.faults(index) : nullptr});
  SessionDriverOptions session;
  session.has_final_loss = true;
  session.incarnation = static_cast<uint64_t>(index) + 1;
  federation->meters.emplace_back();
  PARLEY_ASSIGN_OR_RETURN(
      client.session,
      MakeSession(options, make_trainer, index, clients, member,
                  std::move(session), client.transport.get(), federation));
  federation->clients.push_back(std::move(client));
  return absl::OkStatus();
}

absl::Status StartFleet(const SimulatorOptions& options,
                        const MakeTrainer& make_trainer, int64_t parts,
                        Federation* federation) {
  PARLEY_ASSIGN_OR_RETURN(const std::vector<int64_t> devices,
                          AskedHere(options.config, parts));
  federation->meters.emplace_back();
  federation->fleet.emplace(SimulatedFleet::Options{
      .world = &federation->world,
      .coordinator = federation->driver.get(),
      .config = &options.config,
      .behaviour = options.devices,
      .make_session =
          [&options, &make_trainer, parts, federation](
              int64_t device, SessionDriverOptions&& session,
              CoordinatorTransport* transport) {
            return MakeSession(options, make_trainer, device, parts,
                               MemberOf(options.config, device, parts),
                               std::move(session), transport, federation);
          },
      .on_error = std::bind_front(&Federation::Fail, federation)});
  federation->fleet->Start(devices);
  return absl::OkStatus();
}

}  // namespace

double SlownessOf(const SimulatorOptions& options, const std::string& name,
                  int64_t index, int64_t clients) {
  const double place = static_cast<double>(index) /
                       std::max(1.0, static_cast<double>(clients) - 1);
  return options.speed_spread > 0
             ? std::pow(options.speed_spread, place)
             : 0.5 + Rng(options.config.seed(), name, 0, "speed").Uniform();
}

absl::Status KeepWritten(const SimulatorOptions& options) {
  if (options.folder.empty() || options.written.empty()) {
    return absl::OkStatus();
  }
  return ReplaceFile(absl::StrCat(options.folder, "/", kWrittenFile),
                     options.written);
}

absl::StatusOr<SimulatorResult> Simulate(SimulatorOptions options) {
  if (!HasModel(options.config)) {
    return absl::InvalidArgumentError(
        "the run has no model and only describes, so it has no rounds");
  }
  if (options.script.empty() && !(options.resume && HasBegun(options.folder))) {
    PARLEY_RETURN_IF_ERROR(MatchStartModel(&options.config));
  }
  if (options.config.has_faults() && options.make_trainer) {
    return absl::InvalidArgumentError(
        "faults must not be set, because this run's clients do not train on "
        "partitions of data.train");
  }
  if (options.config.has_gossip()) return SimulateGossip(std::move(options));
  const bool is_fleet = ChecksIn(options.config) && options.script.empty();
  if (is_fleet && HasPersonalModels(options.config)) {
    return absl::InvalidArgumentError(
        "personal models cannot be simulated with cohort.check_in_seconds, "
        "because simulated devices keep no state between their check-ins");
  }
  MakeTrainer make_trainer = options.make_trainer;
  Federation federation(options.threads);
  int64_t parts = options.config.cohort().min();
  if (!make_trainer) {
    PARLEY_ASSIGN_OR_RETURN(const DataFacts facts, ProbeData(options.config));
    StateFacts(facts, &options.config);
    parts = facts.parts;
    PARLEY_ASSIGN_OR_RETURN(make_trainer,
                            PartTrainers(options.config, &federation.pool));
  }

  std::vector<Member> members;
  if (!is_fleet) {
    PARLEY_ASSIGN_OR_RETURN(members, MembersOf(options, parts));
  }
  if (const auto count = static_cast<int32_t>(members.size());
      options.script.empty() && ShouldExpect(options.config, count)) {
    options.config.mutable_cohort()->set_expected(count);
  }

  Watcher watcher(&options, &federation);
  FederatedRunOptions driver;
  driver.config = options.config;
  driver.folder = options.folder;
  driver.resume = options.resume;
  driver.durable = false;  // it is not waited for: run it again
  driver.clock = &federation.world;
  driver.control = federation.world.control();
  driver.work = federation.world.work();
  driver.parallel = &federation.pool;
  driver.script = std::move(options.script);
  driver.on_round = [&options, &watcher](const RoundReport& report) {
    if (options.on_round) options.on_round(report);
    watcher.RoundIsOver(report.round);
  };
  if (options.say) driver.say = options.say;
  driver.on_end = [&federation](const v1::RunStatus& status) {
    federation.status = status;
    federation.driver_running = false;
    if (federation.fleet) federation.fleet->Stop();
    for (SimulatedClient& client : federation.clients) {
      client.session->Stop("the run is over");
    }
  };
  PARLEY_ASSIGN_OR_RETURN(federation.driver,
                          AssembleFederatedRun(std::move(driver)));
  PARLEY_RETURN_IF_ERROR(KeepWritten(options));
  if (HasPersonalLayers(options.config)) {
    PARLEY_ASSIGN_OR_RETURN(ParameterVector start,
                            PersonalStartOf(options.config));
    federation.personal_start =
        std::make_shared<const ParameterVector>(std::move(start));
  }
  federation.clients.reserve(members.size());
  for (size_t i = 0; i < members.size(); ++i) {
    PARLEY_RETURN_IF_ERROR(AddClient(options, make_trainer, i,
                                     std::ssize(members), members[i],
                                     &federation));
  }

  if (is_fleet) {
    PARLEY_RETURN_IF_ERROR(
        StartFleet(options, make_trainer, parts, &federation));
  }
  federation.driver->Start();
  federation.clients_running = static_cast<int64_t>(members.size());
  for (SimulatedClient& client : federation.clients) {
    client.session->Start([&federation](absl::Status status) {
      --federation.clients_running;
      if (!status.ok()) federation.Fail(status);
    });
  }
  if (options.keep_going || options.on_share) {
    federation.world.set_poll([&watcher] { watcher.Look(); });
  }
  const bool over = federation.world.Run([&federation] {
    return !federation.driver_running && federation.clients_running == 0 &&
           !(federation.fleet && federation.fleet->has_sessions());
  });
  federation.world.Finish();
  if (!over) {
    return absl::InternalError(
        "internal error (a bug in Parley): the simulated run is stuck, because "
        "the coordinator and the clients are all waiting");
  }
  // Where the run failed, its clients were told so and that is all they say.
  if (federation.status.state() != v1::FAILED) {
    PARLEY_RETURN_IF_ERROR(federation.client_error);
  }
  if (federation.status.state() == v1::FINISHED)
    PARLEY_RETURN_IF_ERROR(RestoreBestPersonalModels(options, members));
  SimulatorResult result;
  result.status = std::move(federation.status);
  result.spec = federation.driver->spec();
  result.model = federation.driver->model().Clone();
  result.virtual_time = federation.world.Now() - absl::UnixEpoch();
  federation.clients.clear();
  return result;
}

}  // namespace parley
