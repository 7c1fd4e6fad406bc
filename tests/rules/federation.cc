#include "tests/rules/federation.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/session/config_trainer.h"
#include "client/session/site.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/config/workload.h"
#include "common/files/parameter_file.h"
#include "common/report/metrics_log.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "common/setup/probe_data.h"
#include "modules/governance/client/approvals.h"
#include "modules/governance/client/site_record.h"
#include "modules/tables/client/survey_job.h"
#include "server/host/final_model_gate.h"
#include "server/host/run_file_reader.h"
#include "server/round/run_model.h"
#include "server/run/run_files.h"
#include "server/run/run_log.h"
#include "server/store/resumed_run.h"
#include "server/store/run_store.h"
#include "tests/rules/virtual_loop.h"

namespace parley::rules {
namespace {

std::string MakeRootFolder() {
  const std::string root =
      absl::StrCat(::testing::TempDir(), "parley_rules_", getpid());
  std::filesystem::remove_all(root);
  std::filesystem::create_directories(root);
  return root;
}

void WriteSiteTable(const std::string& path, const std::string& site,
                    int rows) {
  Rng rng(1, site, 0, "rows");
  std::ofstream file(path);
  file << "id,age,ward,ill\n";
  for (int id = 0; id < rows; ++id) {
    const uint64_t age = 30 + rng.Below(50);
    file << id << "," << age << "," << (id % 3 ? "A" : "B") << ","
         << (rng.Below(110) < age ? "yes" : "no") << "\n";
  }
}

// Adds what the gRPC services do besides sessions and transfers.
class SiteTransport final : public CoordinatorTransport {
 public:
  SiteTransport(std::unique_ptr<CoordinatorTransport> link, std::string site,
                const std::string* run_folder)
      : link_(std::move(link)),
        site_(std::move(site)),
        run_folder_(*run_folder) {}

  std::unique_ptr<ClientSession> OpenSession(
      const std::string& address, SessionListener* listener) override {
    return link_->OpenSession(address, listener);
  }
  std::unique_ptr<Transfer> Download(const v1::DownloadRequest& request,
                                     ChunkSink* sink, Done done) override {
    return link_->Download(request, sink, std::move(done));
  }
  std::unique_ptr<Transfer> Upload(const v1::TransferHeader& header,
                                   ChunkSource* source, Done done) override {
    return link_->Upload(header, source, std::move(done));
  }
  absl::Status ReadModelFile(
      const std::string&, v1::RunFile file, uint64_t offset,
      absl::FunctionRef<absl::Status(absl::string_view)> take) override {
    PARLEY_RETURN_IF_ERROR(FinalModelGate().Check(run_folder_, &site_));
    PARLEY_ASSIGN_OR_RETURN(const auto reader,
                            RunFileReader::Open(run_folder_, file, offset));
    while (true) {
      PARLEY_ASSIGN_OR_RETURN(const std::string piece, reader->Next());
      if (piece.empty()) return absl::OkStatus();
      PARLEY_RETURN_IF_ERROR(take(piece));
    }
  }

 private:
  const std::unique_ptr<CoordinatorTransport> link_;
  const std::string site_;
  const std::string& run_folder_;
};

}  // namespace

std::string ParameterBits(const std::string& path) {
  const absl::StatusOr<NamedParameters> file = ReadParameters(path);
  if (!file.ok()) return "";
  return {file->values.data(), static_cast<size_t>(file->values.bytes())};
}

Federation::Federation(std::string run_file, std::vector<std::string> overrides,
                       bool has_standby)
    : run_file_(std::move(run_file)),
      overrides_(std::move(overrides)),
      root_(MakeRootFolder()),
      run_folder_(root_ + "/run"),
      disk_(root_) {
  if (std::getenv("PARLEY_LOG") == nullptr) {
    PARLEY_CHECK(LogToFile("/dev/null").ok());
  }
  if (has_standby) PARLEY_CHECK(BeginTerm().ok());
}

Federation::~Federation() {
  for (const auto& client : clients_) client->runs->Stop("the test has ended");
  AwaitClients();
  for (const auto& client : clients_) client->runs.reset();
  network_.HangUp();
  AwaitClients();
  DestroyCoordinator();
  world_.Finish();
  std::filesystem::remove_all(root_);
}

absl::Status Federation::StartCoordinator() {
  const std::string path = root_ + "/run.textproto";
  PARLEY_ASSIGN_OR_RETURN(const WrittenRun run,
                          LoadWrittenText(run_file_, path, overrides_));
  PARLEY_ASSIGN_OR_RETURN(ResumedRun resumed,
                          ResumeRun(run_folder_, path, overrides_, run));
  v1::RunConfig& config = resumed.config;
  if (!HasBegun(run_folder_)) PARLEY_RETURN_IF_ERROR(MatchStartModel(&config));
  PARLEY_ASSIGN_OR_RETURN(const DataFacts facts, ProbeData(config));
  StateFacts(facts, &config);
  secure_ = config.privacy().has_secure_sum();

  auto started = std::make_unique<CoordinatorProcess>(&world_);
  RunHostOptions options;
  options.clock = &started->process;
  options.control = started->process.control();
  options.work = started->process.work();
  options.setup = started->process.setup();
  options.on_end = [end = &started->end](const v1::RunStatus& status) {
    *end = status;
  };
  if (WorkloadOf(config).has_app) {
    started->app =
        std::make_unique<VirtualApp>(&started->process, config.cohort().min(),
                                     config.privacy().has_secure_sum());
    options.bridge = started->app->bridge();
    options.control = started->app.get();
  }
  PARLEY_ASSIGN_OR_RETURN(started->host, RunHost::Create(std::move(options)));
  PARLEY_RETURN_IF_ERROR(
      started->host->Host(config, run_folder_, /*resume=*/true));
  PARLEY_CHECK(
      ReplaceFile(absl::StrCat(run_folder_, "/", kWrittenFile), resumed.text)
          .ok() &&
      started->host->Start("coordinator:1").ok());
  network_.Listen(started->host.get());
  coordinators_.push_back(std::move(started));
  return absl::OkStatus();
}

void Federation::CrashCoordinator() {
  disk_.CopySynced(run_folder_, run_folder_ + "+");
  AbandonCoordinator();
}

absl::Status Federation::TakeOver() {
  disk_.CopyWritten(run_folder_, run_folder_ + "+");
  AbandonCoordinator();
  PARLEY_RETURN_IF_ERROR(BeginTerm());
  return StartCoordinator();
}

void Federation::BackUpCoordinator() {
  disk_.CopyWritten(run_folder_, root_ + "/backup");
}

void Federation::RestoreBackup() {
  disk_.CopyWritten(root_ + "/backup", run_folder_ + "+");
  AbandonCoordinator();
}

absl::Status Federation::StopRun() {
  return coordinator().host->Stop("", "stopped by the test").status();
}

void Federation::AbandonCoordinator() {
  run_folder_ += "+";
  network_.Vanish(VirtualNetwork::kUserTimeout);
  RunFor(2 * VirtualNetwork::kUserTimeout);
  DestroyCoordinator();
}

void Federation::DestroyCoordinator() {
  if (coordinators_.empty() || coordinator().host == nullptr) return;
  const auto settle = [this] {
    PARLEY_CHECK(world_.Run([this] { return coordinator().process.idle(); }));
  };
  settle();
  if (coordinator().app != nullptr) coordinator().app->Finish();
  settle();
  coordinator().host.reset();
}

absl::Status Federation::BeginTerm() {
  fence_.reset();
  PARLEY_ASSIGN_OR_RETURN(const int64_t term, Fence::LatestTerm(run_folder_));
  PARLEY_ASSIGN_OR_RETURN(fence_, Fence::Create(run_folder_, term + 1, [] {
                            ADD_FAILURE() << "the leader has lost its term";
                          }));
  return fence_->DetachFiles({kJournalFile, kMetricsFile, kLogFile},
                             kStatusFile);
}

void Federation::StartSite(const std::string& name, const SiteOptions& given) {
  Site& site = sites_[name];
  SiteTrace& trace = site.trace;
  if (site.machine == nullptr) {
    site.machine = std::make_unique<VirtualMachine>(&world_, name, 1);
  }
  const std::string stem = absl::StrCat(root_, "/", name);
  if (trace.state_folder.empty()) trace.state_folder = stem;
  const std::string& state = trace.state_folder;
  trace.model_file = stem + ".safetensors";
  trace.exit.reset();
  WriteSiteTable(stem + ".csv", name, given.rows);
  std::ofstream(stem + ".site") << given.site_file;
  std::filesystem::create_directories(RecordFolder(state));
  std::filesystem::create_directories(state + "/" + kApprovalsFolder);
  PARLEY_CHECK(SyncFolder(state).ok());

  const int index = static_cast<int>(clients_.size());
  PARLEY_CHECK(index < kMaxClientStarts);
  clients_.push_back(
      std::make_unique<ClientProcess>(&world_, &peer_network_, index));
  site.client = clients_.back().get();
  ClientProcess& client = *site.client;
  client.port = std::make_shared<VirtualPort>(VirtualPort{&*site.machine, 0});
  SessionDriverOptions options;
  options.servers = {"coordinator:1"};
  options.name = name;
  options.incarnation = clients_.size();
  options.state_folder = trace.state_folder;
  options.save_model = trace.model_file;
  options.saves_final_model = options.keeps_record = true;
  options.own_data = absl::StrCat("csv:", stem, ".csv,target=ill");
  options.site = LoadSite(stem + ".site").value();
  if (options.site.has_approval()) {
    options.site.mutable_approval()->set_folder(
        absl::StrCat(state, "/", kApprovalsFolder));
  }
  options.log = [&trace](LogLevel, absl::string_view text) {
    absl::StrAppend(&trace.log, text, "\n");
  };
  // A client that reads tables itself is known to have no app.
  if (!run_file_.starts_with("messages"))
    AnswerSurveysFrom(options.own_data, options);
  TrainerFactory factory = [this, name, data = options.own_data,
                            rows = given.rows](const v1::RunConfig& config,
                                               std::optional<int32_t> part)
      -> absl::StatusOr<std::unique_ptr<Trainer>> {
    if (WorkloadOf(config).has_app) return MakeAppClient(rows);
    if (config.has_loop())
      return std::make_unique<ConstantLoop>(&world_, absl::Seconds(1), 1);
    return MakeConfigTrainer(config, part, data, /*evaluate_only=*/false, name);
  };
  if (given.trainer) factory = given.trainer;
  const auto make_transport = [this, name, port = client.port] {
    return std::make_unique<SiteTransport>(network_.MakeTransport(port), name,
                                           &run_folder_);
  };
  RendezvousPeerOptions peer;
  peer.save_model = trace.model_file;
  peer.state = state;
  peer.max_model_bytes = options.max_model_bytes;
  peer.site = options.site;
  const auto make_peer = [&client, peer] { return client.peer.MakeHost(peer); };
  client.runs = ClientRuns::Create(std::move(options),
                                   {.make_transport = make_transport,
                                    .clock = &client.process,
                                    .control = client.process.control(),
                                    .work = client.process.work(),
                                    .make_peer = make_peer},
                                   std::move(factory))
                    .value();
  client.runs->Start([&client, &trace](const absl::Status& status) {
    client.done = true;
    trace.exit = status;
  });
}

void Federation::KillSite(const std::string& name) {
  Silence(*sites_.at(name).client, absl::Milliseconds(1));
}

void Federation::CrashSite(const std::string& name, Crash crash) {
  Site& site = sites_.at(name);
  std::string& folder = site.trace.state_folder;
  if (crash == Crash::kKill) {
    disk_.CopyWritten(folder, folder + "+");
    KillSite(name);
  } else {
    disk_.CopySynced(folder, folder + "+");
    Silence(*site.client, VirtualNetwork::kUserTimeout);
  }
  folder += "+";
}

// Its objects stay, but do nothing until the federation is destroyed.
void Federation::Silence(ClientProcess& client, absl::Duration notice) {
  client.process.Pause(horizon_ + absl::Minutes(1) - world_.Now());
  network_.Vanish(client.port.get(), notice);
  world_.RunAt(world_.Now() + notice, [this, index = client.peer.index()] {
    peer_network_.CutOff(index, true);
  });
}

void Federation::Advance(absl::Time until, absl::FunctionRef<bool()> done) {
  const TimerId timer = world_.RunAt(until, [] {});
  world_.Run([&] {
    if (done() || world_.Now() >= until) return true;
    if (coordinator().app != nullptr) coordinator().app->Poll();
    return false;
  });
  world_.Cancel(timer);
}

bool Federation::RunUntil(absl::FunctionRef<bool()> done) {
  Advance(horizon_, [&] { return done() || coordinator().end.has_value(); });
  return done();
}

void Federation::RunFor(absl::Duration duration) {
  Advance(world_.Now() + duration, [] { return false; });
}

bool RunToRound(Federation& run, int64_t round) {
  while (run.status().round() < round) {
    const absl::Time until = run.world().Now() + absl::Milliseconds(100);
    if (!run.RunUntil([&] { return run.world().Now() >= until; })) return false;
  }
  return true;
}

v1::RunStatus Federation::RunToEnd() {
  RunUntil([] { return false; });
  RunFor(absl::Seconds(1));  // The sites save the model.
  return coordinator().end.value_or(status());
}

void Federation::AwaitClients() {
  bool arrived = false;  // Their last messages.
  world_.RunAt(world_.Now() + absl::Seconds(1), [&arrived] { arrived = true; });
  PARLEY_CHECK(world_.Run([&] {
    return arrived && std::ranges::all_of(clients_, [](const auto& client) {
             return client->done && client->process.idle();
           });
  }));
}

void Federation::OnReceive(const VirtualPort& port,
                           const v1::ServerMessage& message) {
  sites_.at(port.machine->name()).trace.questions +=
      message.has_task() || message.has_survey();
  if (secure_) eavesdropper_.OnReceive(port, message);
}

void Federation::OnSend(const VirtualPort& port,
                        const v1::ClientMessage& message) {
  const v1::Surveyed& surveyed = message.surveyed();
  const bool has_answer = message.has_update_ready() || surveyed.has_answer();
  sites_.at(port.machine->name()).trace.answers +=
      (has_answer || surveyed.has_summary()) +
      message.peer_reports().report_size();
  if (!secure_) return;
  const v1::UpdateReady& answer =
      surveyed.has_answer() ? surveyed.answer() : message.update_ready();
  if (!has_answer || eavesdropper_.IsMasked(port, answer.task())) {
    return leak_.Update(eavesdropper_.OnSend(port, message));
  }
  // Only the names of columns need no mask.
  if (message.has_update_ready() || answer.has_tally()) {
    leak_.Update(absl::InternalError(
        absl::StrCat(port.machine->name(), " has answered without a mask")));
  }
}

void Federation::OnChunk(const VirtualPort& port, const v1::TaskId& task,
                         const ChunkView& chunk) {
  if (secure_) leak_.Update(eavesdropper_.OnChunk(port, task, chunk));
}

void Federation::Change(int from, int, v1::PeerMessage* message) {
  ClientProcess& client = *clients_[from];
  const int64_t round = message->begin().step().round();
  if (!message->has_begin() || round == client.gossip_round) return;
  SiteTrace& trace = sites_.at(client.port->machine->name()).trace;
  ++trace.questions;
  trace.answers += std::exchange(client.gossip_round, round) == 0;
}

absl::Status Federation::CheckSecureSums() const {
  PARLEY_RETURN_IF_ERROR(leak_);
  return eavesdropper_.CheckOpenedSums(/*repeatable=*/true);
}

}  // namespace parley::rules
