#include "client/program/gossip_peer.h"

#include <cstdlib>
#include <filesystem>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/gossip/gossip_driver.h"
#include "client/gossip/gossip_run.h"
#include "client/program/last_said.h"
#include "client/program/outcome.h"
#include "client/program/peer_endpoint.h"
#include "client/program/peer_evaluator.h"
#include "client/program/peer_folder.h"
#include "client/program/peer_metrics.h"
#include "client/program/peer_watcher.h"
#include "client/program/shared_trainer.h"
#include "client/program/unreachable_text.h"
#include "client/rpc/peer_service.h"
#include "client/rpc/peer_transport.h"
#include "client/session/hooks.h"
#include "client/session/private_peer.h"
#include "client/session/site.h"
#include "client/state/identity.h"
#include "client/tasks/drift_correction.h"
#include "client/tasks/exchanged_classes.h"
#include "common/base/executor.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"
#include "common/base/stop_signals.h"
#include "common/config/goals.h"
#include "common/config/model_options.h"
#include "common/config/run_text.h"
#include "common/config/survey_needs.h"
#include "common/features/gossip_algorithm.h"
#include "common/features/rules/ineffective_settings.h"
#include "common/features/run_gossip.h"
#include "common/files/file_io.h"
#include "common/files/safetensors.h"
#include "common/report/metrics_log.h"
#include "common/rpc/address.h"
#include "common/setup/earlier_model.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "common/setup/model_notes.h"
#include "common/setup/own_data_form.h"
#include "common/setup/probe_data.h"
#include "common/setup/stored_run.h"
#include "common/wire/checksum.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

constexpr char kModelFile[] = "model.safetensors";
// Connections beside the peers' own: health checks, and peers that dial again.
constexpr int kFurtherConnections = 64;

absl::StatusOr<int> FindPeer(const Membership& membership,
                             const std::optional<int64_t>& index,
                             const std::string& name) {
  const int64_t peers = static_cast<int64_t>(membership.peers.size());
  if (index) {
    if (*index < 0 || *index >= peers) {
      return absl::InvalidArgumentError(
          absl::StrCat("--index must be from 0 to ", peers - 1,
                       " for this --peers-file, got ", *index));
    }
    if (!name.empty() && membership.peers[*index].name != name) {
      return absl::InvalidArgumentError(absl::StrCat(
          "--index ", *index, " selects peer ", membership.peers[*index].name,
          ", but --name is ", name));
    }
    return static_cast<int>(*index);
  }
  if (name.empty()) {
    return absl::InvalidArgumentError(
        "--index N or --name NAME is missing: one of them must select this "
        "peer in the --peers-file");
  }
  for (int i = 0; i < peers; ++i) {
    if (membership.peers[i].name == name) return i;
  }
  return absl::InvalidArgumentError(
      absl::StrCat("--name: the --peers-file has no peer named ", name));
}

absl::Status CheckPeers(const Membership& membership, const std::string& path) {
  for (const GossipPeer& peer : membership.peers) {
    absl::Status status = CheckClientName(peer.name);
    if (status.ok()) status = CheckAddress(peer.address);
    if (!status.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat(path, ": ", status.message()));
    }
  }
  return absl::OkStatus();
}

// Without a coordinator there is no survey. If the run does not list its
// columns, each peer takes those of its file, and its neighbours compare their
// hash.
absl::Status NameOwnColumns(GossipPart* part, v1::PeerHello* hello) {
  // Only tables have column names.
  if (!HooksOf<SessionHooks>().tables.summarize ||
      !ComparesColumns(part->config) || !CheckOwnData(part->own_data).ok()) {
    return absl::OkStatus();
  }
  PARLEY_ASSIGN_OR_RETURN(
      const v1::DataSummary named,
      HooksOf<SessionHooks>().tables.summarize(part->own_data, part->config));
  if (named.column().empty()) return absl::OkStatus();
  hello->set_columns_hash(Checksum(named.SerializeAsString()));
  for (const v1::ColumnSummary& column : named.column()) {
    part->config.mutable_data()->add_columns(column.name());
  }
  return absl::OkStatus();
}

// Returns the first setting that needs a coordinator, or an empty string.
std::string SettingForCoordinator(const WrittenRun& run) {
  const v1::RunConfig& config = run.config;
  if (const auto goals = GoalsOf(config.stop()); !goals.empty()) {
    return absl::StrCat("stop.", goals.front()->name);
  }
  if (config.privacy().has_dp()) {
    // Only a coordinator knows an initial model's epsilon, and notices if a
    // peer of ad_psgd starts over.
    if (config.gossip().has_ad_psgd()) return "gossip.ad_psgd with privacy.dp";
    if (config.start().has_run() || config.start().has_file() ||
        config.model().has_exported())
      return "an initial model with privacy.dp";
  }
  return config.stop().has_patience()         ? "stop.patience"
         : config.stop().wall_seconds() > 0   ? "stop.wall_seconds"
         : ChoosesBest(config)                ? "a best round in checkpoints"
         : run.written.gossip().send_result() ? "gossip.send_result"
                                              : "";
}

// Runs the peer's driver, and starts it again whenever the peers go back to a
// checkpoint. All methods are for the program's main thread.
class ListedPeer {
 public:
  // Borrows all but `hello`, which has what is the same in every start.
  ListedPeer(const GossipPart* part, v1::PeerHello hello, PeerFolder* folder,
             Trainer* trainer, Clock* clock, StopSignals* signals)
      : part_(*part),
        hello_(std::move(hello)),
        folder_(*folder),
        trainer_(trainer),
        clock_(clock),
        signals_(signals),
        transport_(part->dial),
        point_(folder->first_point()) {}
  ~ListedPeer() { gate_.Open(nullptr); }

  // `run` serves the first start.
  absl::Status Run(GossipRun run, ServiceManager* manager) {
    spec_ = run.spec;
    const int peers = static_cast<int>(part_.membership.peers.size());
    PARLEY_RETURN_IF_ERROR(Prepare(std::move(run)));
    PARLEY_ASSIGN_OR_RETURN(
        const std::unique_ptr<PeerServer> server,
        PeerServer::Start(
            {.address = part_.listen,
             .security = part_.dial.security,
             .lookahead_bytes = part_.dial.lookahead_bytes,
             // A link that it dials may have a direct connection, too.
             .max_connections = 2 * peers + kFurtherConnections},
            &gate_, PeerStream::kHelloTimeout, part_.dial.pinned_keys));
    LogInfo("peer ", part_.index, " of ", peers, ", ", hello_.name(),
            ", listening on ", part_.listen);
    ServiceBeat beat(manager, &control_, [this] { return said_.text(); });
    while (true) {
      Outcome outcome(signals_);
      const Outcome::End end = Train(outcome, beat);
      if (end == Outcome::End::kStopped) return outcome.status();
      PARLEY_RETURN_IF_ERROR(outcome.status());
      if (node_->left() || (restarts_ && end == Outcome::End::kLeft)) {
        LogInfo("left the run; the other peers continue");
        return absl::OkStatus();
      }
      if (!restarts_) return Finish();
      node_.reset();
      PARLEY_ASSIGN_OR_RETURN(
          run, MakeGossipRun(part_.config, part_.membership, hello_.name()));
      PARLEY_RETURN_IF_ERROR(Prepare(std::move(run)));
    }
  }

 private:
  absl::Status Prepare(GossipRun run) {
    const v1::RunConfig& config = part_.config;
    GossipDriverOptions& node = run.node;
    hello_.set_incarnation(NewIncarnation());
    node.machine.hello = hello_;
    if (config.has_loop()) node.scratch_folder = part_.folder;
    node.machine.settings =
        PeerSettingsOf(config, static_cast<int>(node.addresses.size()));
    // These algorithms keep a sum over all peers at zero. Only a coordinator's
    // new peer list could restore it after a peer has gone or lost its state.
    if (config.gossip().has_gradient_tracking() || config.gossip().has_d2()) {
      node.machine.settings.set_minimum_peers(
          static_cast<int>(node.addresses.size()));
      node.machine.needs_own_state = true;
    }
    // There are no epochs, but a link that breaks in the average at the end
    // comes back, as a peer may: it is tried again.
    node.machine.epoch_wait = 2 * node.machine.edge_timeout;
    if (config.privacy().has_dp() && point_.joins_after) {
      return absl::FailedPreconditionError(
          "this peer has lost its checkpoints, and could exceed "
          "privacy.dp.epsilon if it joined again");
    }
    PARLEY_RETURN_IF_ERROR(folder_.StartAt(point_, &node));
    restarts_ = false;
    LogStart(node);
    PARLEY_ASSIGN_OR_RETURN(
        metrics_, PeerMetrics::Open(
                      config, hello_.name(), part_.folder,
                      point_.joins_after.value_or(node.machine.first_round - 1),
                      node.resumes_from.has_value()));
    node.machine.trained_rounds = metrics_->earlier_rounds();
    evaluator_.emplace(config, hello_.name(), &trainer_, &work_,
                       node.machine.settings.evaluates_average());
    node.log = said_.log();
    node.on_unreachable = [this](const auto& report) { OnUnreachable(report); };
    node.on_round = [this](const auto& round, const auto& state) {
      OnRound(round, state);
    };
    node.on_evaluation = [this](auto average) {
      evaluator_->OnAverage(std::move(average));
    };
    node.on_met = [this](const v1::PeerHello& hello) { OnMet(hello); };
    GossipDriverSeams seams = {.transport = &transport_,
                               .clock = clock_,
                               .control = &control_,
                               .work = &work_,
                               .plan = std::make_shared<EdgePlan>(run.schedule),
                               .trainer = &trainer_,
                               .checkpoints = folder_.checkpoints()};
    PARLEY_ASSIGN_OR_RETURN(
        watcher_, MakePeerWatcher(
                      {config, part_.folder, part_.max_model_bytes, part_.site},
                      run, seams));
    seams.watcher = watcher_.get();
    PARLEY_ASSIGN_OR_RETURN(node_,
                            GossipDriver::Create(std::move(node), seams));
    return absl::OkStatus();
  }

  void LogStart(const GossipDriverOptions& node) {
    loss_.clear();
    if (point_.joins_after) {
      loss_ =
          "this peer had no checkpoint as recent as the others', so it "
          "continued from another peer's model";
      LogWarning(loss_);
    } else if (node.resumes_from && node.machine.hello.has_resume_point()) {
      LogInfo("resuming after round ", point_.round);
    }
  }

  Outcome::End Train(Outcome& outcome, ServiceBeat& beat) {
    node_->Start(
        [&outcome](absl::Status status) { outcome.Set(std::move(status)); });
    gate_.Open(node_.get());
    const Outcome::End end = outcome.Wait(
        beat,
        [this](const std::string& reason) {
          LogInfo(
              "finishing a last round with the other peers before leaving (a "
              "second signal exits immediately): ",
              reason);
          node_->Leave(reason);
          return true;
        },
        [this](const std::string& reason) { node_->Stop(reason); });
    gate_.Open(nullptr);
    if (end != Outcome::End::kByItself || restarts_) evaluator_->Stop();
    evaluator_.reset();  // waits for what is still to be told
    return end;
  }

  // These three run on the node's sequence.
  void OnUnreachable(const gossip_effect::Unreachable& report) const {
    const std::string text =
        UnreachableText(report, [this](const std::string& neighbour) {
          for (const auto& peer : part_.membership.peers) {
            if (peer.name == neighbour) return peer.address;
          }
          return std::string();
        });
    // Peers from a list may be started minutes apart, so this is no warning.
    if (!text.empty()) LogInfo("this peer ", text);
  }
  void OnRound(const GossipRound& round, const PeerState& state) {
    if (part_.record_round) part_.record_round(round.bytes_sent);
    metrics_->OnRound(round, state, Averaged(), *evaluator_);
  }
  void OnMet(const v1::PeerHello& hello) {
    if (columns_warning_.empty() &&
        (hello.columns_hash() == 0) != (hello_.columns_hash() == 0)) {
      columns_warning_ =
          absl::StrCat("only one of this peer and ", Printable(hello.name()),
                       " has column names, and it sorts its columns by them, "
                       "so their features may not match; list them in "
                       "data.columns in the other's order");
      LogWarning(columns_warning_);
    }
    if (Averaged()) return;
    const auto next = Reconcile(point_, folder_.CheckpointRounds(), hello);
    if (!next) return;
    point_ = *next;
    restarts_ = true;
    node_->Stop("the peers are going back to a checkpoint", /*restarts=*/true);
  }

  void WarnOfAbsences() const {
    const GossipMachine& machine = node_->machine();
    std::map<std::string, int64_t> counted;
    for (const auto& [peer, missed] : machine.absences().missed_rounds())
      counted[machine.names()[peer]] = machine.rounds() - missed;
    if (!counted.empty())
      LogWarning(MissedRoundsText(counted, machine.rounds()));
  }

  bool Averaged() const {
    return node_->machine().committed_average() > node_->machine().rounds();
  }

  absl::Status Finish() {
    const ParameterVector model = node_->state().Model();
    const std::string path = absl::StrCat(part_.folder, "/", kModelFile);
    PARLEY_RETURN_IF_ERROR(WriteWhenThereIsRoom(
        [&] {
          if (part_.config.privacy().has_dp() &&
              (Averaged() || node_->state().omega() == 1))
            return WriteSafetensors(path, spec_, model,
                                    PrivacyNotes(part_.config));
          return WriteSafetensors(path, spec_, model,
                                  Averaged() ? 1 : node_->state().omega());
        },
        [this] { return signals_->Wait(absl::Seconds(1)) == 0; }));
    for (const Warning& warning : metrics_->Finish()) LogWarning(warning.text);
    WarnOfAbsences();
    if (!loss_.empty()) LogWarning(loss_);
    if (!columns_warning_.empty()) LogWarning(columns_warning_);
    const bool robust = TraitsOf(AlgorithmOptionsOf(part_.config)).robust;
    if (!robust && !Averaged()) {
      return absl::UnavailableError(absl::StrCat(
          "all rounds are done, but the peers could not compute the final "
          "average of their models; start all peers again to resume. This "
          "peer's own model is in ",
          path,
          "; to average it with the other peers' models, run: "
          "parley model average ",
          ShellWord(path), " FILE... --out ", kModelFile));
    }
    PARLEY_RETURN_IF_ERROR(folder_.MarkFinished(node_->machine().rounds()));
    LogInfo(
        "all rounds are done; ",
        robust ? "this peer's own model" : "the average of all peers' models",
        " is in ", path);
    return absl::OkStatus();
  }

  const GossipPart& part_;
  v1::PeerHello hello_;
  PeerFolder& folder_;
  SharedTrainer trainer_;
  Clock* const clock_;
  StopSignals* const signals_;
  ParameterSpec spec_;
  LastSaid said_;
  ThreadPool control_{1};
  ThreadPool work_{4};  // the node's three lanes, and evaluations
  GrpcPeerTransport transport_;
  PeerGate gate_;

  // While a node runs, these belong to its sequence.
  ResumePoint point_;
  bool restarts_ = false;
  std::string columns_warning_;
  std::string loss_;  // What the latest start has lost.

  std::unique_ptr<PeerMetrics> metrics_;
  std::optional<PeerEvaluator> evaluator_;
  std::unique_ptr<RoundWatcher> watcher_;
  std::unique_ptr<GossipDriver> node_;
};

}  // namespace

absl::StatusOr<GossipPart> ReadGossipPart(const GossipFlags& flags,
                                          const std::string& name,
                                          bool own_data,
                                          std::optional<int32_t> data_part) {
  const std::pair<const std::string*, const char*> kNeeded[] = {
      {&flags.run_file, "--gossip FILE"},
      {&flags.peers_file, "--peers-file FILE"},
      {&flags.folder, "--dir DIR"}};
  for (const auto& [value, flag] : kNeeded) {
    if (value->empty()) {
      return absl::InvalidArgumentError(
          absl::StrCat(flag,
                       " is missing: a peer needs --gossip, --peers-file, "
                       "--dir, and --index or --name"));
    }
  }
  GossipPart part;
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadWhole(flags.peers_file));
  PARLEY_ASSIGN_OR_RETURN(part.membership,
                          MembershipFromText(text, flags.peers_file));
  PARLEY_RETURN_IF_ERROR(CheckPeers(part.membership, flags.peers_file));
  PARLEY_ASSIGN_OR_RETURN(part.index,
                          FindPeer(part.membership, flags.index, name));
  part.listen =
      flags.listen.empty()
          ? ListenAddressFor(part.membership.peers[part.index].address)
          : flags.listen;
  if (absl::Status status = CheckAddress(part.listen); !status.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("--listen: ", status.message()));
  }
  part.folder = flags.folder;
  PARLEY_ASSIGN_OR_RETURN(const WrittenRun run, LoadWrittenRun(flags.run_file));
  if (const std::string setting = SettingForCoordinator(run);
      !setting.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat(flags.run_file, ": ", setting,
                     " requires a coordinator; remove the "
                     "field, or start parley-server with this run file"));
  }
  for (const std::string& warning : IneffectiveSettings(run.config)) {
    LogWarning(warning);
  }
  part.config = run.config;
  if (PeerFolder::HasRunFile(part.folder, run.written)) {
    PARLEY_ASSIGN_OR_RETURN(
        part.config, UpgradeStoredRun(part.folder, run.written, run.config));
    // The stored run also has what the peer has since found in its data. The
    // folder's hash lacks that, and the peer finds it again.
    *part.config.mutable_data() = run.config.data();
    *part.config.mutable_model() = run.config.model();
  }
  PARLEY_RETURN_IF_ERROR(
      MatchEarlierModel(ReadEarlierModel(run.config.start()), &part.config));
  part.written = PrintWritten(run);
  if (own_data || !part.config.data().dataset().empty()) {
    StateFacts(StatedFacts(part.config.model()), &part.config);
    return part;
  }
  PARLEY_ASSIGN_OR_RETURN(const DataFacts facts, ProbeData(part.config));
  StateFacts(facts, &part.config);
  part.data_part = data_part ? *data_part : part.index;
  const int64_t peers = static_cast<int64_t>(part.membership.peers.size());
  if (facts.parts != peers && !data_part) {
    return absl::InvalidArgumentError(
        absl::StrCat(flags.run_file, ": data.train has ", facts.parts,
                     " partitions, but --peers-file lists ", peers,
                     " peers; select a partition with --data part:N"));
  }
  return part;
}

absl::Status RunGossipPeer(GossipPart part, const TrainerFactory& factory,
                           StopSignals* signals, ServiceManager* manager) {
  PARLEY_RETURN_IF_ERROR(PeerFolder::Check(part.folder, part.config));
  if (part.config.privacy().has_dp() && part.state_folder.empty() &&
      part.site.ledger().empty()) {
    return absl::InvalidArgumentError(
        "privacy.dp requires --state DIR for this peer's ledger; do not share "
        "that folder, since it determines the noise");
  }
  const std::string name = part.membership.peers[part.index].name;
  PARLEY_ASSIGN_OR_RETURN(GossipRun run,
                          MakeGossipRun(part.config, part.membership, name));
  if (run.spec.bytes() > part.max_model_bytes) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the model needs ", run.spec.bytes(),
        " bytes, which exceeds --max-model-bytes ", part.max_model_bytes));
  }
  PARLEY_RETURN_IF_ERROR(AllowsRun(part.site, part.config, run.spec));
  const uint64_t training_hash = TrainingHash(part.config);
  absl::StatusOr<std::unique_ptr<Trainer>> made;
  PrepareUnlessStopped(*signals, "loading data", EXIT_SUCCESS, [&] {
    const absl::Status named = NameOwnColumns(&part, &run.node.machine.hello);
    made = named.ok() ? factory(part.config, part.data_part) : named;
  });
  PARLEY_RETURN_IF_ERROR(made.status());
  const std::unique_ptr<Clock> clock = MakeRealClock();
  std::unique_ptr<Trainer> trainer =
      WithDriftCorrection(*std::move(made), part.config);
  // A user's own trainer may not know the task of this check.
  if (!part.config.model().has_custom()) {
    trainer = WithCheckOfClasses(std::move(trainer), part.config);
  }
  trainer = TrainWithin(part.site, clock.get(), std::move(trainer));
  PARLEY_RETURN_IF_ERROR(trainer->Accepts(run.spec));
  PARLEY_RETURN_IF_ERROR(trainer->Begin(
      {.spec = run.spec, .state_folder = part.folder + "/trainer"}));
  PARLEY_RETURN_IF_ERROR(AllowsSteps(part.site, trainer->PlannedSteps()));
  PARLEY_ASSIGN_OR_RETURN(
      const std::unique_ptr<PeerFolder> folder,
      PeerFolder::Open(part.folder, training_hash, PrintRun(part.config),
                       part.written));
  if (part.config.privacy().has_dp()) {
    std::error_code missing;
    const bool resumes =
        !std::filesystem::is_empty(absl::StrCat(part.folder, "/", kMetricsFile),
                                   missing) &&
        !missing;
    if (!part.state_folder.empty())
      PARLEY_RETURN_IF_ERROR(MakeFolders(part.state_folder));
    PARLEY_ASSIGN_OR_RETURN(
        trainer, ProtectPeer(std::move(trainer),
                             {.client = name,
                              .site = part.site,
                              .state_folder = part.state_folder,
                              .run = part.config.name(),
                              .run_id = folder->run_id()},
                             part.config, run.spec, part.data_part.has_value(),
                             resumes));
  }
  v1::Registered recorded;
  *recorded.mutable_config() = part.config;
  *recorded.mutable_spec() = SpecToProto(run.spec);
  recorded.set_run_id(folder->run_id());
  if (part.record_start) PARLEY_RETURN_IF_ERROR(part.record_start(recorded));
  v1::PeerHello hello = run.node.machine.hello;
  hello.set_index(part.index);
  hello.set_name(name);
  return ListedPeer(&part, std::move(hello), folder.get(), trainer.get(),
                    clock.get(), signals)
      .Run(std::move(run), manager);
}

}  // namespace parley
