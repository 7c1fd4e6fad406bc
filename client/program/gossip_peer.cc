#include "client/program/gossip_peer.h"

#include <cstdlib>
#include <deque>
#include <filesystem>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "client/gossip/gossip_driver.h"
#include "client/gossip/gossip_run.h"
#include "client/gossip/peer_report.h"
#include "client/program/last_said.h"
#include "client/program/outcome.h"
#include "client/program/peer_evaluator.h"
#include "client/program/peer_watcher.h"
#include "client/program/shared_trainer.h"
#include "client/program/unreachable_text.h"
#include "client/rpc/peer_service.h"
#include "client/rpc/peer_transport.h"
#include "client/session/site.h"
#include "client/state/identity.h"
#include "common/base/executor.h"
#include "common/base/log.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"
#include "common/base/stop_signals.h"
#include "common/config/goals.h"
#include "common/config/model_options.h"
#include "common/config/run_text.h"
#include "common/features/gossip_algorithm.h"
#include "common/features/rules/ineffective_settings.h"
#include "common/files/file_io.h"
#include "common/files/output.h"
#include "common/files/safetensors.h"
#include "common/measures/model_measures.h"
#include "common/report/conservation.h"
#include "common/report/evaluations.h"
#include "common/report/metrics_log.h"
#include "common/report/run_warnings.h"
#include "common/rpc/address.h"
#include "common/setup/earlier_model.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "common/setup/own_data_form.h"
#include "common/survey/probe_data.h"
#include "common/survey/survey.h"
#include "common/wire/checksum.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

constexpr char kRunFile[] = "run.textproto";
constexpr char kModelFile[] = "model.safetensors";
constexpr absl::Duration kSayEvery = absl::Seconds(10);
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

// What the peer says for the audit: its own share of it, and what whoever has
// all peers' says needs for the rest.
void AddBalance(const PeerState& state, RoundReport* report) {
  const PeerBooks books = BooksOf(/*peer=*/0, state);
  report->metrics[kMass] = books.has.omega;
  report->metrics[kMassAdded] = books.added->omega;
  report->metrics[kSum] = books.has.sum;
  report->metrics[kSumAdded] = books.added->sum;
  report->metrics[kBalanceError] = OwnBalanceError(books);
  double doubts = 0;
  for (const PeerBooks::Edge& edge : books.edges) {
    doubts += edge.in_doubt ? 1 : 0;
    report->flows.push_back({edge.peer, edge.flow.sum, edge.flow.omega,
                             edge.in_doubt, edge.doubt.sum, edge.doubt.omega});
  }
  report->metrics[kInDoubt] = doubts;
}

// Writes the metrics, and tells a person now and then.
class Reporter {
 public:
  // `classes` of the model, or 0.
  Reporter(std::unique_ptr<MetricsLog> log, std::string name, int64_t rounds,
           int64_t classes, PeerEvaluator* evaluator, RunWarnings* warnings)
      : log_(std::move(log)),
        name_(std::move(name)),
        rounds_(rounds),
        classes_(classes),
        evaluator_(evaluator),
        warnings_(warnings) {}

  // Called on the node's sequence. `averaged`: the state has the average that
  // the run ends with.
  void OnRound(const GossipRound& round, const PeerState& state,
               bool averaged) {
    RoundReport report;
    report.round = round.round;
    report.asked = report.counted = {name_};
    report.metrics = round.trained.metrics;
    if (const auto loss = report.metrics.extract("loss")) {
      report.train_loss = loss.mapped();
    }
    report.metrics[kUsedEdges] = round.used_edges;
    report.metrics[kLostEdges] = round.lost_edges;
    report.metrics[kNeighbourDistance] = round.neighbour_distance;
    AddBalance(state, &report);
    report.average_direction = round.measured;
    report.bytes_up = round.bytes_sent;
    report.bytes_down = round.bytes_received;
    report.seconds = {{"round", absl::ToDoubleSeconds(round.elapsed)}};
    report.model_hash = state.ModelHash();
    elapsed_ += round.elapsed;
    report.elapsed_seconds = absl::ToDoubleSeconds(elapsed_);
    if (round.round <= rounds_) Say(report, round);
    std::optional<ParameterVector> model;
    const int64_t number = round.round;
    if (evaluator_->Evaluates(round.round) ||
        (evaluator_->evaluates() && round.round >= rounds_)) {
      model = state.Model();
    }
    evaluator_->Tell(number, std::move(model),
                     [this, report = std::move(report),
                      averaged](PeerEvaluator::Findings found) mutable {
                       Write(std::move(report), std::move(found), averaged);
                     });
  }

  // What was told and is not in the file yet, as the disk was full.
  void WriteRounds() {
    while (!unwritten_.empty()) {
      const absl::Status status = log_->Append(unwritten_.front());
      const bool waits = IsDiskFull(status);
      if (!status.ok() && (!waits || unwritten_.size() == 1)) {
        LogError(status.message());
      }
      if (waits) return;
      unwritten_.pop_front();
    }
  }

 private:
  void Write(RoundReport report, PeerEvaluator::Findings found, bool averaged) {
    if (found.held_out) {
      std::map<std::string, double> numbers =
          std::move(found.held_out->metrics);
      HeldOut(*found.held_out, &numbers, &report.held_out.confusion);
      report.held_out = EvaluationOf(numbers, report.held_out.confusion);
      report.evaluations = {
          EvaluationBy(name_, found.held_out->examples, numbers)};
      Say(report.round, "held-out rows", report.held_out);
    }
    if (!found.test_set.empty()) {
      EvaluationReport& of = averaged ? report.test_set : report.peers;
      of = EvaluationOf(found.test_set, std::move(found.confusion));
      if (!averaged) {
        report.evaluations = {
            EvaluationBy(name_, 1, std::move(found.test_set))};
      }
      Say(report.round, "data.test", of);
    }
    if (const auto warning = warnings_->Add(report)) LogWarning(*warning);
    unwritten_.push_back(std::move(report));
    WriteRounds();
  }

  // What a trainer measured beside means, where it did.
  void HeldOut(const TrainResult& found, std::map<std::string, double>* numbers,
               std::vector<int64_t>* confusion) const {
    const auto bytes = found.blobs.find(kMeasuresBlob);
    if (bytes == found.blobs.end()) return;
    const absl::StatusOr<ModelMeasures> measures =
        ModelMeasures::FromBytes(bytes->second, classes_);
    if (!measures.ok()) return;  // a custom model's own
    numbers->merge(measures->Numbers());
    *confusion = measures->confusion();
  }

  static void Say(int64_t round, const char* rows,
                  const EvaluationReport& found) {
    LogInfo(absl::StrFormat("round %d: evaluation on %s", round, rows),
            found.loss ? absl::StrFormat("  loss %.4g", *found.loss) : "",
            found.accuracy
                ? absl::StrFormat("  accuracy %.1f %%", 100 * *found.accuracy)
                : "");
  }

  void Say(const RoundReport& report, const GossipRound& round) {
    const absl::Time now = absl::Now();
    if (now < say_at_ && round.round < rounds_) return;
    say_at_ = now + kSayEvery;
    LogInfo(absl::StrFormat("round %d/%d", report.round, rounds_),
            report.train_loss
                ? absl::StrFormat("  loss %.4g", *report.train_loss)
                : "",
            "  model exchanges ", round.used_edges,
            round.lost_edges > 0 ? absl::StrCat(", failed ", round.lost_edges)
                                 : "");
  }

  const std::unique_ptr<MetricsLog> log_;
  const std::string name_;
  const int64_t rounds_;
  const int64_t classes_;
  PeerEvaluator* const evaluator_;
  RunWarnings* const warnings_;
  std::deque<RoundReport> unwritten_;  // touched where evaluator_ tells
  absl::Duration elapsed_;
  absl::Time say_at_;
};

// Before the data is loaded.
absl::Status CheckFolder(const std::string& folder) {
  std::error_code error;
  if (std::filesystem::exists(absl::StrCat(folder, "/", kMetricsFile), error)) {
    return absl::FailedPreconditionError(
        absl::StrCat(folder, " already contains a run; choose another --dir"));
  }
  return CheckOutputFolder(folder);
}

absl::StatusOr<std::unique_ptr<MetricsLog>> PrepareFolder(
    const GossipPart& part) {
  PARLEY_RETURN_IF_ERROR(MakeFolders(part.folder));
  PARLEY_RETURN_IF_ERROR(
      ReplaceFile(absl::StrCat(part.folder, "/", kWrittenFile), part.written));
  PARLEY_RETURN_IF_ERROR(ReplaceFile(absl::StrCat(part.folder, "/", kRunFile),
                                     PrintRun(part.config)));
  return MetricsLog::Open(absl::StrCat(part.folder, "/", kMetricsFile));
}

// Without a coordinator there is no survey. If the run does not list its
// columns, each peer takes those of its file, and its neighbours compare their
// hash.
absl::Status NameOwnColumns(GossipPart* part, v1::PeerHello* hello) {
  if (!ComparesColumns(part->config) || !CheckOwnData(part->own_data).ok()) {
    return absl::OkStatus();
  }
  PARLEY_ASSIGN_OR_RETURN(const v1::DataSummary named,
                          SummarizeOwn(part->own_data, part->config));
  if (named.column().empty()) return absl::OkStatus();
  hello->set_columns_hash(Checksum(named.SerializeAsString()));
  for (const v1::ColumnSummary& column : named.column()) {
    part->config.mutable_data()->add_columns(column.name());
  }
  return absl::OkStatus();
}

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
  part.listen = flags.listen.empty() ? part.membership.peers[part.index].address
                                     : flags.listen;
  if (absl::Status status = CheckAddress(part.listen); !status.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("--listen: ", status.message()));
  }
  part.folder = flags.folder;
  PARLEY_ASSIGN_OR_RETURN(const WrittenRun run, LoadWrittenRun(flags.run_file));
  if (const auto goals = GoalsOf(run.config.stop()); !goals.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat(flags.run_file, ": stop.", goals.front()->name,
                     " requires a coordinator to stop the peers; remove the "
                     "field, or start parley-server with this run file"));
  }
  for (const std::string& warning : IneffectiveSettings(run.config)) {
    LogWarning(warning);
  }
  part.config = run.config;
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
  PARLEY_RETURN_IF_ERROR(CheckFolder(part.folder));
  const std::string name = part.membership.peers[part.index].name;
  PARLEY_ASSIGN_OR_RETURN(GossipRun run,
                          MakeGossipRun(part.config, part.membership, name));
  if (run.spec.bytes() > part.max_model_bytes) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the model needs ", run.spec.bytes(),
        " bytes, which exceeds --max-model-bytes ", part.max_model_bytes));
  }
  PARLEY_RETURN_IF_ERROR(AllowsRun(part.site, part.config, run.spec));
  absl::StatusOr<std::unique_ptr<Trainer>> made;
  PrepareUnlessStopped(*signals, "loading data", EXIT_SUCCESS, [&] {
    const absl::Status named = NameOwnColumns(&part, &run.node.machine.hello);
    made = named.ok() ? factory(part.config, part.data_part) : named;
  });
  PARLEY_RETURN_IF_ERROR(made.status());
  const std::unique_ptr<Clock> clock = MakeRealClock();
  const std::unique_ptr<Trainer> trainer =
      TrainWithin(part.site, clock.get(), *std::move(made));
  PARLEY_RETURN_IF_ERROR(trainer->Accepts(run.spec));
  PARLEY_RETURN_IF_ERROR(trainer->Begin({.spec = run.spec}));
  PARLEY_RETURN_IF_ERROR(AllowsSteps(part.site, trainer->PlannedSteps()));
  v1::Registered recorded;
  *recorded.mutable_config() = part.config;
  *recorded.mutable_spec() = SpecToProto(run.spec);
  recorded.set_run_id(NewIncarnation());  // A peer's run cannot be resumed.
  PARLEY_RETURN_IF_ERROR(part.record_start(recorded));
  LastSaid said;
  run.node.log = said.log();
  run.node.on_unreachable = [&](const gossip_effect::Unreachable& report) {
    const std::string text =
        UnreachableText(report, [&](const std::string& neighbour) {
          for (const auto& peer : part.membership.peers) {
            if (peer.name == neighbour) return peer.address;
          }
          return std::string();
        });
    // Peers from a list may be started minutes apart, so this is no warning.
    if (!text.empty()) LogInfo("this peer ", text);
  };
  ThreadPool control(1), work(3);  // the node's two lanes, and evaluations
  const int64_t rounds = run.node.machine.rounds;
  run.node.machine.hello.set_index(part.index);
  run.node.machine.hello.set_name(name);
  run.node.machine.hello.set_incarnation(NewIncarnation());
  SharedTrainer shared(trainer.get());
  const auto plan = std::make_shared<EdgePlan>(run.schedule);
  GrpcPeerTransport transport(part.dial);
  GossipDriverSeams seams = {.transport = &transport,
                             .clock = clock.get(),
                             .control = &control,
                             .work = &work,
                             .plan = plan,
                             .trainer = &shared};
  PARLEY_ASSIGN_OR_RETURN(const std::unique_ptr<RoundWatcher> watcher,
                          MakePeerWatcher({part.config, part.folder,
                                           part.max_model_bytes, part.site},
                                          run, seams));
  seams.watcher = watcher.get();
  PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<MetricsLog> metrics,
                          PrepareFolder(part));
  RunWarnings warnings(part.config);
  // Reset once the node is done, before what it tells is gone.
  std::optional<PeerEvaluator> evaluator(std::in_place, part.config, name,
                                         &shared, &work);
  Reporter reporter(std::move(metrics), name, rounds,
                    StatedFacts(part.config.model()).classes, &*evaluator,
                    &warnings);
  // There are no epochs, but a link that breaks in the average at the end comes
  // back, as a peer may: it is tried again.
  run.node.machine.epoch_wait = 2 * run.node.machine.edge_timeout;
  GossipDriver* running = nullptr;
  // These algorithms keep a sum over all peers at zero. Only a coordinator's
  // new peer list restores it once a peer has lost its part.
  bool warns_of_loss = part.config.gossip().has_gradient_tracking() ||
                       part.config.gossip().has_d2();
  run.node.on_round = [&](const GossipRound& round, const PeerState& state) {
    if (round.lost_edges > 0 && std::exchange(warns_of_loss, false)) {
      LogWarning(
          "an exchange with a neighbour failed; if that peer has died or "
          "restarted, "
          "gradient_tracking and d2 converge to a wrong model without a "
          "coordinator: "
          "start all peers again, or use a coordinator or d_sgd");
    }
    part.record_round(round.bytes_sent);
    reporter.OnRound(round, state,
                     running->machine().committed_average() > rounds);
  };

  PARLEY_ASSIGN_OR_RETURN(const std::unique_ptr<GossipDriver> node,
                          GossipDriver::Create(std::move(run.node), seams));
  PARLEY_ASSIGN_OR_RETURN(
      const std::unique_ptr<PeerServer> server,
      PeerServer::Start(
          {.address = part.listen,
           .security = part.dial.security,
           .lookahead_bytes = part.dial.lookahead_bytes,
           // A link that it dials may have a direct connection, too.
           .max_connections = 2 * plan->peers() + kFurtherConnections},
          node.get()));
  LogInfo("peer ", part.index, " of ", plan->peers(), ", ", name,
          ", listening on ", part.listen);

  running = node.get();
  Outcome outcome(signals);
  node->Start(
      [&outcome](absl::Status status) { outcome.Set(std::move(status)); });
  ServiceBeat beat(manager, &control, [&said] { return said.text(); });
  const Outcome::End end = outcome.Wait(
      beat,
      [&node](const std::string& reason) {
        LogInfo(
            "finishing a last round with the other peers before leaving (a "
            "second signal exits immediately): ",
            reason);
        node->Leave(reason);
        return true;
      },
      [&node](const std::string& reason) { node->Stop(reason); });
  if (end != Outcome::End::kByItself) evaluator->Stop();
  evaluator.reset();  // waits for what is still to be told
  if (end == Outcome::End::kStopped) return outcome.status();
  PARLEY_RETURN_IF_ERROR(outcome.status());
  if (node->left()) {
    LogInfo("left the run; the other peers continue");
    return absl::OkStatus();
  }
  const ParameterVector model = node->state().Model();
  const bool averaged = node->machine().committed_average() > rounds;
  const std::string path = absl::StrCat(part.folder, "/", kModelFile);
  PARLEY_RETURN_IF_ERROR(WriteWhenThereIsRoom(
      [&] {
        return WriteSafetensors(path, run.spec, model,
                                averaged ? 1 : node->state().omega());
      },
      [signals] { return signals->Wait(absl::Seconds(1)) == 0; }));
  reporter.WriteRounds();
  for (const std::string& warning : warnings.Get()) LogWarning(warning);
  if (TraitsOf(AlgorithmOptionsOf(part.config)).robust) {
    LogInfo("all rounds are done; this peer's own model is in ", path);
    return absl::OkStatus();
  }
  if (!averaged) {
    return absl::UnavailableError(absl::StrCat(
        "all rounds are done, but the peers could not compute the final "
        "average of their models; this peer's own model is in ",
        path,
        "; to average it with the other peers' models, run: "
        "parley model average ",
        ShellWord(path), " FILE... --out ", kModelFile));
  }
  LogInfo("all rounds are done; the average of all peers' models is in ", path);
  return absl::OkStatus();
}

}  // namespace parley
