#include "tools/sim/gossip_simulator.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/gossip/ensemble.h"
#include "client/gossip/peer_report.h"
#include "client/sdk/final_loss.h"
#include "client/session/private_peer.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/config/goals.h"
#include "common/config/measured_rounds.h"
#include "common/config/run_queries.h"
#include "common/config/run_text.h"
#include "common/features/run_gossip.h"
#include "common/files/file_io.h"
#include "common/files/peer_models.h"
#include "common/files/safetensors.h"
#include "common/report/evaluations.h"
#include "common/report/gossip_privacy.h"
#include "common/report/hooks.h"
#include "common/report/metrics_log.h"
#include "common/report/run_status.h"
#include "common/report/run_warnings.h"
#include "common/setup/facts.h"
#include "common/setup/model_notes.h"
#include "common/setup/probe_data.h"
#include "common/setup/start.h"
#include "common/topology/spectrum.h"
#include "server/aggregators/held_out_measures.h"
#include "server/rendezvous/gossip_end.h"
#include "server/rendezvous/gossip_figures.h"
#include "server/rendezvous/gossip_judge.h"
#include "server/rendezvous/peer_evaluations.h"
#include "server/rendezvous/round_ledger.h"
#include "server/round/run_model.h"
#include "server/run/run_files.h"
#include "server/store/run_store.h"
#include "tools/sim/client_name.h"
#include "tools/sim/consensus_meter.h"
#include "tools/sim/failure_tally.h"
#include "tools/sim/gossip_world.h"
#include "tools/sim/link_failures.h"
#include "tools/sim/part_trainers.h"
#include "tools/sim/peer_churn.h"

namespace parley {
namespace {

// Of more peers the spectrum takes minutes, and their evaluations do not fit a
// line.
constexpr int kMostPeersInFull = 256;

bool BreaksLinks(const SimulatorOptions& options) {
  return options.devices.dropout > 0 || options.links.loss > 0;
}

// Returns whether anything fails, or is slowed and may therefore time out.
bool IsDisturbed(const SimulatorOptions& options) {
  return BreaksLinks(options) || options.devices.availability < 1 ||
         options.devices.train_time > absl::ZeroDuration() ||
         options.speed_spread > 0 || options.links.bits_per_second > 0;
}

// A round of all peers, while they come in.
struct OpenRound {
  ConsensusMeter models, sent, mixed;
  RoundReport report;
  size_t reports = 0;
  struct Found {
    PeerEvaluations::Numbers test_set, held_out;
    double rows = 0;  // held out
  };
  std::map<std::string, Found> evaluations = {};  // by peer
  HeldOutMeasures measures = {};
  std::map<int, ParameterVector> to_measure = {};  // by peer
  ParameterVector first_model = {};                // of a robust algorithm
  bool averaged = false;     // Whether a peer has committed an exact average.
  int awaited_averages = 0;  // From the peers whose evaluation is to follow.
  std::shared_ptr<const ParameterVector> average = {};  // if they computed it
};

// Makes a line of metrics of each round, with the coordinator's RoundLedger. It
// adds what only a simulator can know, since it sees all models.
class Recorder {
 public:
  Recorder(const SimulatorOptions& options, RunModel* model,
           std::vector<std::string> names, std::optional<double> rho,
           const MakeTrainer* make_trainer, const std::vector<int>* members)
      : options_(options),
        model_(*model),
        names_(std::move(names)),
        rho_(rho),
        make_trainer_(*make_trainer),
        members_(*members),
        tally_(std::ssize(names_),
               options.config.gossip().has_exact_average()
                   ? 1
                   : options.config.gossip().average_every()),
        last_round_(options.config.stop().rounds()),
        in_step_(!TraitsOf(AlgorithmOptionsOf(options.config)).pairs),
        robust_(TraitsOf(AlgorithmOptionsOf(options.config)).robust),
        mixes_what_it_sends_(
            MixesWhatItSends(TraitsOf(AlgorithmOptionsOf(options.config)))),
        settings_(
            PeerSettingsOf(options.config, static_cast<int>(names_.size()))),
        judge_(options.config, settings_.evaluates_average()) {}

  // It is called after each complete round, and says whether the run has just
  // been shortened.
  std::function<void(int64_t round, bool shortened)> on_closed;
  const v1::PeerSettings& settings() const { return settings_; }

  absl::Status Open() {
    if (options_.config.diagnostics().has_average_direction()) {
      PARLEY_ASSIGN_OR_RETURN(
          meter_, HooksOf<ReportHooks>().make_meter(options_.config));
    }
    if (options_.folder.empty()) return absl::OkStatus();
    const std::string& folder = options_.folder;
    if (options_.config.gossip().keep_ensemble()) {
      ensemble_.emplace(options_.config, model_.spec, folder);
    }
    PARLEY_RETURN_IF_ERROR(KeepWritten(options_));
    PARLEY_RETURN_IF_ERROR(ReplaceFile(absl::StrCat(folder, "/", kRunFile),
                                       PrintRun(options_.config)));
    PARLEY_ASSIGN_OR_RETURN(
        log_, MetricsLog::Open(absl::StrCat(folder, "/", kMetricsFile)));
    return absl::OkStatus();
  }

  int64_t last_round() const { return last_round_; }

  // Of a peer that ends after `last`.
  void Keep(int peer, int64_t round, int64_t last, const PeerState& state) {
    if (!ensemble_) return;
    if (round != last && !ensemble_->IsBeforeDecay(round, last)) return;
    error_.Update(ensemble_->Keep(round == last ? kAtEnd : kBeforeDecay,
                                  names_[peer], round, state.Model()));
  }

  void Add(int peer, const GossipRound& told, const PeerState& state,
           absl::Duration elapsed, const GossipMachine& machine) {
    FollowMembers(machine);
    v1::PeerReport reported =
        ReportOf(told, state, machine.epoch(), std::nullopt);
    reported.set_round(std::min(told.round, last_round_ + 1));
    // The losses and scores of faulty peers would hide those of the others.
    const bool honest = !IsFaulty(options_.config, peer);
    if (!honest) reported.clear_scalars();
    ledger_.Add(names_[peer], std::move(reported), &machine.names());
    if (told.round > last_round_) return;
    OpenRound& round = rounds_[told.round];
    const int64_t n = state.x().elements();
    for (ConsensusMeter* meter : {&round.models, &round.sent, &round.mixed}) {
      if (meter->count() == 0) meter->Restrict(state.learned());
    }
    ++round.reports;
    // With push-sum, a returning peer has no model until a share reaches it.
    const bool has_model = state.omega() != 0;
    if (has_model) round.models.Add(n, 1 / state.omega(), state.x());
    round.averaged |= machine.committed_average() == told.round;
    if (mixes_what_it_sends_) {
      round.sent.Add(n, 1, state.sent());
      round.mixed.Add(n, 1, state.sent(), &state.mixed());
    }
    if (honest && has_model && Evaluates(told.round) && InFull()) {
      const ParameterVector model = state.Model();
      OpenRound::Found& found = round.evaluations[names_[peer]];
      if (model_.evaluator != nullptr) {
        const auto numbers = model_.evaluator->Evaluate(model);
        found.test_set.insert(numbers.begin(), numbers.end());
      }
      if (!settings_.evaluates_average() && !options_.config.privacy().has_dp())
        EvaluateHeldOut(peer, model, &round);
    }
    if (robust_ && peer == 0) round.first_model = state.Model();
    if (robust_ && IsLast(told.round)) models_.insert(state.Model().Hash());
    if (has_model &&
        MeasuresAverageDirection(options_.config, told.round, last_round_)) {
      round.to_measure[peer] = state.Model();
    }
    round.report.round = told.round;
    round.report.elapsed_seconds = absl::ToDoubleSeconds(elapsed);
    if (told.evaluation_follows) {
      ++round.awaited_averages;
      evaluated_round_[peer] = told.round;
    }
    MaybeClose(told.round);
  }

  void AddAverage(int peer, std::shared_ptr<const ParameterVector> average) {
    const auto round = rounds_.find(evaluated_round_[peer]);
    if (round == rounds_.end()) return;
    if (average != nullptr) round->second.average = std::move(average);
    --round->second.awaited_averages;
    MaybeClose(round->first);
  }

  const ParameterVector& mean() const { return mean_; }
  const v1::RunStatus& status() const { return status_; }

  // `note` says what is particular about the model.
  absl::Status Finish(const ParameterVector& model, const std::string& note) {
    if (last_) {
      AddFinalAverage(last_->report);
      last_->report.model_hash = model.Hash();
      if (models_.size() > 1) last_->report.metrics[kModels] = models_.size();
      Evaluate(model, /*on_held_out=*/!robust_, &*last_);
      if (!robust_ && NeedsFinalLoss(options_.config))
        Score(model, &last_->report);
      privacy_.Annotate(last_->report, /*is_last=*/true);
      Tell(last_->report);
    }
    PARLEY_RETURN_IF_ERROR(error_);
    for (const Warning& warning : warnings_.Get()) Warn(warning.text);
    status_.set_run(options_.config.name());
    status_.set_state(v1::FINISHED);
    status_.set_detail(
        absl::StrCat(reached_.empty() ? "all rounds are done" : reached_, note,
                     IsDisturbed(options_) ? tally_.Summary() : ""));
    status_.set_rounds(options_.config.stop().rounds());
    status_.set_phase("gossip");
    status_.set_asked(static_cast<int>(members_.size()));
    status_.set_done(status_.asked());
    status_.set_clients(status_.asked());
    figures_.WriteTo(&status_);
    warnings_.FailIfDiverged(status_);
    if (warnings_.chosen() != nullptr) {
      SetEvaluation(warnings_.scores(), &status_);
    }
    if (options_.folder.empty()) return absl::OkStatus();
    const std::string& folder = options_.folder;
    PARLEY_RETURN_IF_ERROR(
        WriteSafetensors(absl::StrCat(folder, "/", kModelFile), model_.spec,
                         model, PrivacyNotes(options_.config)));
    if (best_.elements() > 0) {
      FileNotes notes = ModelNotes(options_.config);
      notes[kRoundNote] = absl::StrCat(judge_.best_round());
      notes[kBestNote] = "true";
      PARLEY_RETURN_IF_ERROR(WriteSafetensors(
          absl::StrCat(folder, "/", kBestFile), model_.spec, best_, notes));
    }
    PARLEY_RETURN_IF_ERROR(WriteReport(options_.config, status_, folder));
    PARLEY_RETURN_IF_ERROR(AnnotateModels(options_.config, status_, folder));
    return ReplaceFile(absl::StrCat(folder, "/", kStatusFile),
                       StatusJson(status_));
  }

 private:
  void Warn(const std::string& text) const {
    options_.say ? options_.say(LogLevel::kWarning, text)
                 : Log(LogLevel::kWarning, text);
  }

  bool IsLast(int64_t round) const { return round == last_round_; }

  bool Evaluates(int64_t round) const {
    const int64_t every = options_.config.evaluation().every();
    return IsLast(round) || (every > 0 && round % every == 0);
  }

  bool InFull() const { return std::ssize(names_) <= kMostPeersInFull; }

  // A peer that returns has lost what it had, as after a restart.
  void FollowMembers(const GossipMachine& machine) {
    if (machine.epoch() <= epoch_) return;
    epoch_ = machine.epoch();
    std::set<std::string> names(machine.names().begin(), machine.names().end());
    for (const std::string& name : names) {
      if (!present_.contains(name)) ledger_.WriteOff(name, epoch_);
    }
    present_ = std::move(names);
  }

  // Its traffic and its time count in the last round.
  void AddFinalAverage(RoundReport& report) {
    std::optional<RoundReport> last = ledger_.TakeLast();
    if (!last || last->round != report.round) return;
    report.bytes_up = last->bytes_up;
    report.bytes_down = last->bytes_down;
    report.seconds = std::move(last->seconds);
    if (InFull()) report.edges = std::move(last->edges);
  }

  Trainer& TrainerOf(int peer) {
    std::unique_ptr<Trainer>& trainer = trainers_[peer];
    // The world has made the same before.
    if (trainer == nullptr) trainer = *make_trainer_(peer);
    return *trainer;
  }

  void Score(const ParameterVector& model, RoundReport* report) {
    PeerEvaluations evaluations;
    for (int peer = 0; peer < std::ssize(names_); ++peer) {
      if (IsFaulty(options_.config, peer)) continue;
      TrainTask task;
      task.round = report->round;
      task.client = names_[peer];
      const FinalLoss scored = ScoreTrainingRows(TrainerOf(peer), task, model);
      evaluations.AddFinalLoss(scored.means, scored.rows);
    }
    std::move(evaluations).WriteTo({}, report);
  }

  void EvaluateHeldOut(int peer, const ParameterVector& model,
                       OpenRound* round) {
    if (!options_.config.evaluation().held_out()) return;
    TrainTask task;
    task.client = names_[peer];
    if (options_.config.privacy().has_dp()) task.round = round->report.round;
    const absl::StatusOr<TrainResult> result =
        TrainerOf(peer).Evaluate(task, model);
    if (!result.ok()) return;
    OpenRound::Found& found = round->evaluations[names_[peer]];
    found.held_out = {result->metrics.begin(), result->metrics.end()};
    found.rows = result->examples;
    const auto measures = result->blobs.find(kMeasuresBlob);
    if (measures == result->blobs.end()) return;
    error_.Update(round->measures.Take(options_.config.model(),
                                       measures->second, &found.held_out));
  }

  // Evaluates the run's model, and puts all evaluations into the report.
  void Evaluate(const ParameterVector& model, bool on_held_out,
                OpenRound* round) {
    RoundReport& report = round->report;
    if (model_.evaluator != nullptr) {
      // The matrix is that of the latest evaluation, so the order matters.
      const auto found = model_.evaluator->Evaluate(model);
      report.test_set = EvaluationOf(found, model_.evaluator->confusion());
    }
    if (on_held_out) round->measures = {};
    for (int peer = 0; on_held_out && peer < std::ssize(names_); ++peer) {
      if (!IsFaulty(options_.config, peer)) EvaluateHeldOut(peer, model, round);
    }
    PeerEvaluations evaluations;
    for (const auto& [name, found] : round->evaluations) {
      evaluations.Add(name, found.test_set, found.held_out, found.rows);
    }
    std::move(evaluations).WriteTo(round->measures, &report);
    if (on_held_out && !report.held_out.empty())
      report.metrics[kHeldOutOfAverage] = 1;
  }

  // Returns whether the run is now shorter.
  bool Judge(const RoundReport& report, const ParameterVector& model) {
    const std::string reached = judge_.Add(report);
    if (settings_.keeps_best() && judge_.best_round() == report.round)
      best_ = model.Clone();
    if (!reached_.empty() || IsLast(report.round)) return false;
    const double limit = options_.config.stop().wall_seconds();
    if (!reached.empty()) {
      reached_ = reached;
      last_round_ = report.round;
    } else if (limit > 0 && report.elapsed_seconds >= limit) {
      // Some peers are in a later round by now.
      const int64_t last =
          in_step_ ? rounds_.rbegin()->first + 2 : report.round;
      if (last >= last_round_) return false;
      reached_ = kOutOfTime;
      last_round_ = last;
    }
    return !reached_.empty();
  }

  void Measure(OpenRound& round) {
    std::vector<NamedModel> peers;
    for (const auto& [peer, model] : round.to_measure) {
      peers.push_back({names_[peer], &model});
    }
    auto found = meter_(round.report.round, peers, nullptr);
    error_.Update(found.status());
    if (found.ok()) round.report.average_direction = *std::move(found);
  }

  void MaybeClose(int64_t number) {
    OpenRound& round = rounds_[number];
    if (round.reports < members_.size() || round.awaited_averages > 0) return;
    RoundReport& report = round.report;
    const double elapsed = report.elapsed_seconds;
    report = *ledger_.Peek([](int64_t) { return std::vector<std::string>(); });
    report.elapsed_seconds = elapsed;
    report.asked = report.counted;
    report.clients = static_cast<int32_t>(members_.size());
    if (!InFull()) report.edges.clear();
    report.metrics[kConsensusDistance] = round.models.trace();
    if (round.sent.trace() > 0) {
      report.metrics[kContraction] =
          std::sqrt(round.mixed.trace() / round.sent.trace());
    }
    if (rho_ && options_.devices.availability == 1) {
      report.metrics["rho"] =
          ContractionInRound(options_.config, report.round, *rho_);
    }
    tally_.Add(report, round.averaged);
    mean_ = robust_ ? std::move(round.first_model)
                    : round.models.Mean(model_.start.dtype());
    if (!round.to_measure.empty()) Measure(round);
    report.model_hash = mean_.Hash();
    const ParameterVector& model = round.average ? *round.average : mean_;
    if (Evaluates(number))
      Evaluate(model, settings_.evaluates_average(), &round);
    // The mean costs nothing here, so it is evaluated by default.
    if (const v1::Gossip& gossip = options_.config.gossip();
        gossip.has_evaluate_average() && !gossip.evaluate_average()) {
      report.test_set = {};
    }
    privacy_.Annotate(report, /*is_last=*/false);
    const bool shortened = Judge(report, model);
    ledger_.EndAfter(last_round_);
    if (IsLast(number)) {
      last_ = std::move(round);
    } else {
      ledger_.Pop();
      Tell(report);
    }
    rounds_.erase(number);
    on_closed(number, shortened);
  }

  void Tell(const RoundReport& report) {
    if (const auto warning = warnings_.Add(report)) Warn(*warning);
    status_.set_round(std::max(status_.round(), report.round));
    figures_.Take(report);
    status_.set_seconds(report.elapsed_seconds);
    if (log_ != nullptr) error_.Update(log_->Append(report));
    if (options_.on_round) options_.on_round(report);
  }

  const SimulatorOptions& options_;
  RunModel& model_;
  const std::vector<std::string> names_;
  const std::optional<double> rho_;
  const MakeTrainer& make_trainer_;
  const std::vector<int>& members_;  // They change only while no round is open.
  FailureTally tally_;
  int64_t last_round_;
  std::string reached_;  // what it ends for before its rounds are done
  std::map<int, std::unique_ptr<Trainer>> trainers_;  // for held-out rows
  const bool in_step_;
  const bool robust_;
  const bool mixes_what_it_sends_;
  const v1::PeerSettings settings_;
  GossipJudge judge_;
  GossipFigures figures_;
  GossipPrivacy privacy_{options_.config};
  ParameterVector best_;
  std::map<int, int64_t> evaluated_round_;  // The latest, by peer.
  RoundLedger ledger_{names_,
                      last_round_,
                      /*told=*/0,
                      in_step_,
                      options_.config.model(),
                      options_.config.gossip().weights()};
  int64_t epoch_ = 0;
  std::set<std::string> present_{names_.begin(), names_.end()};  // In it.
  std::unique_ptr<MetricsLog> log_;
  std::map<int64_t, OpenRound> rounds_;
  std::optional<OpenRound> last_;  // waits for the run's model
  PeersMeter meter_;
  std::optional<Ensemble> ensemble_;
  ParameterVector mean_;       // of a robust algorithm, the first peer's model
  std::set<uint64_t> models_;  // Hashes of a robust algorithm's final models.
  RunWarnings warnings_{options_.config};
  v1::RunStatus status_;
  absl::Status error_;
};

absl::StatusOr<std::optional<double>> ContractionOf(
    const AlgorithmTraits& traits, const Schedule& schedule) {
  if (schedule.peers() > kMostPeersInFull || traits.pairs) return std::nullopt;
  PARLEY_ASSIGN_OR_RETURN(const Spectrum spectrum, SpectrumOf(schedule));
  return spectrum.contraction;
}

// Sets the time that training and links take. Borrows all its arguments.
absl::Status SetSpeeds(const SimulatorOptions& options,
                       const std::vector<std::string>& names,
                       GossipWorldOptions* world) {
  if (options.links.round_trip >
      std::min(absl::Seconds(5), world->edge_timeout / 2)) {
    return absl::InvalidArgumentError(
        "the round trip of --link must be at most 5 s and half of "
        "gossip.edge_seconds, or handshakes and exchanges would time out");
  }
  const auto slowness = [&](int peer) {
    return SlownessOf(options, names[peer], peer, std::ssize(names));
  };
  world->step_time = [slowness](int peer) {
    return absl::Milliseconds(slowness(peer));
  };
  world->task_time = [slowness, &options](int peer) {
    return options.devices.train_time * slowness(peer);
  };
  world->latency = [&options](int, int) {
    return options.links.round_trip / 2;
  };
  world->bits_per_second = options.links.bits_per_second;
  absl::Duration longest;
  for (int peer = 0; peer < std::ssize(names); ++peer)
    longest = std::max(longest, world->task_time(peer));
  if (longest > world->edge_timeout) {
    const std::string text = absl::StrCat(
        "the slowest peer trains for ",
        absl::ToInt64Seconds(absl::Ceil(longest, absl::Seconds(1))),
        " s in each round; raise gossip.edge_seconds above that, or its "
        "neighbours may not wait for it");
    options.say ? options.say(LogLevel::kWarning, text)
                : Log(LogLevel::kWarning, text);
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<SimulatorResult> SimulateGossip(SimulatorOptions options) {
  if (!options.script.empty()) {
    return absl::InvalidArgumentError("a gossip run cannot be replayed");
  }
  ThreadPool pool(options.threads);
  v1::RunConfig& config = options.config;
  PARLEY_ASSIGN_OR_RETURN(const DataFacts facts, ProbeData(config));
  StateFacts(facts, &config);
  const int peers = static_cast<int>(facts.parts);
  PARLEY_RETURN_IF_ERROR(AskedHere(config, peers).status());
  PARLEY_ASSIGN_OR_RETURN(RunModel model, MakeRunModel(config, true, &pool));
  MakeTrainer make_trainer = options.make_trainer;
  if (!make_trainer) {
    PARLEY_ASSIGN_OR_RETURN(make_trainer, PartTrainers(config, &pool));
  }
  // No round is repeated here, so a peer that returns may have a new ledger.
  if (config.privacy().has_dp()) {
    make_trainer =
        [&, exact = std::move(make_trainer)](
            int32_t peer) -> absl::StatusOr<std::unique_ptr<Trainer>> {
      PARLEY_ASSIGN_OR_RETURN(auto trainer, exact(peer));
      return ProtectPeer(std::move(trainer),
                         {.client = ClientNameOf(peer, peers),
                          .run = config.name(),
                          .may_restart = false},
                         config, model.spec, /*has_part=*/true);
    };
  }

  const AlgorithmTraits traits = TraitsOf(AlgorithmOptionsOf(config));
  GossipWorldOptions world;
  PARLEY_ASSIGN_OR_RETURN(
      world.schedule,
      Schedule::Create(GossipTopologyOf(config),
                       {.seed = config.seed(), .epoch = 0, .peers = peers}));
  PARLEY_ASSIGN_OR_RETURN(const std::optional<double> rho,
                          ContractionOf(traits, *world.schedule));
  std::vector<std::string> names;
  for (int i = 0; i < peers; ++i) names.push_back(ClientNameOf(i, peers));
  world.edge_timeout = absl::Seconds(config.gossip().edge_seconds());
  PARLEY_RETURN_IF_ERROR(SetSpeeds(options, names, &world));
  const bool churns = options.devices.availability < 1;
  PeerChurn churn(&config, peers, options.devices.availability);
  if (churns) PARLEY_RETURN_IF_ERROR(churn.Check());
  Recorder recorder(options, &model, names, rho, &make_trainer,
                    &churn.members());
  PARLEY_RETURN_IF_ERROR(recorder.Open());

  const int64_t rounds = config.stop().rounds();
  world.algorithm = AlgorithmOptionsOf(config, model.spec);
  world.rounds = rounds;
  world.average_every = config.gossip().average_every();
  world.final_average = peers <= kMostAveragingPeers;
  if (!world.final_average) world.shared_sizes = std::make_shared<PeerSizes>();
  // After an early end or a failure, the peers come to the average at different
  // times.
  if (config.stop().wall_seconds() > 0 || IsDisturbed(options))
    world.epoch_wait = 10 * world.edge_timeout;
  // As with a coordinator. Otherwise, nothing times out in the first round.
  if (IsDisturbed(options))
    world.start_wait = GossipMachine::kAloneAfter * world.edge_timeout;
  // The peer list changes while all peers wait for a verdict.
  const bool judged = churns || recorder.settings().awaits_verdicts();
  world.settings.set_awaits_verdicts(judged);
  world.settings.set_evaluates_average(world.final_average &&
                                       recorder.settings().evaluates_average());
  world.evaluate_every = churns ? 1 : config.evaluation().every();
  world.run = config.name();
  world.spec_hash = model.spec.Hash();
  world.pool = &pool;
  world.name = [&names](int peer) { return names[peer]; };
  std::vector<ParameterVector> starts;
  for (int i = 0; config.start().random().per_peer() && i < peers; ++i) {
    PARLEY_ASSIGN_OR_RETURN(starts.emplace_back(), StartOf(config, names[i]));
  }
  world.start = [&](int peer) {
    if (starts.empty()) return model.start.Clone();
    return churns ? starts[peer].Clone() : std::move(starts[peer]);
  };
  world.trainer = [&make_trainer](int peer) { return make_trainer(peer); };
  std::vector<int64_t> current(peers, 1);  // The round that each peer is in.
  LinkFailures failures({.seed = config.seed(),
                         .dropout = options.devices.dropout,
                         .link_loss = options.links.loss,
                         .round_of = [&](int peer) {
                           return current[peer] <= recorder.last_round()
                                      ? std::optional(current[peer])
                                      : std::nullopt;
                         }});
  if (BreaksLinks(options)) world.faults = &failures;
  GossipWorld* running = nullptr;
  world.on_round = [&](int peer, const GossipRound& told,
                       const PeerState& state) {
    if (told.round > current[peer] && current[peer] <= recorder.last_round()) {
      return running->Fail(absl::FailedPreconditionError(absl::StrCat(
          names[peer], " was cut off for so long that it skipped round ",
          current[peer],
          ", which the simulator cannot report; raise gossip.edge_seconds")));
    }
    current[peer] = told.round + 1;
    const GossipMachine& machine = running->node(peer).machine();
    recorder.Keep(peer, told.round, machine.rounds(), state);
    recorder.Add(peer, told, state, running->world().Now() - absl::UnixEpoch(),
                 machine);
  };
  world.on_evaluation = [&](int peer,
                            std::shared_ptr<const ParameterVector> average) {
    recorder.AddAverage(peer, std::move(average));
  };
  const auto give_verdict = [&](int64_t round, bool shortened) {
    for (const int i : churn.members()) {
      // A returning peer has missed rounds, and perhaps a change of the last
      // one.
      if (churns) current[i] = round + 1;
      if (shortened || churns) running->EndAfter(i, recorder.last_round());
      if (!judged) continue;
      if (shortened && round == recorder.last_round()) {
        recorder.Keep(i, round, round, running->node(i).state());
      }
      running->Judge(i, {round, /*best_round=*/0});
    }
  };
  recorder.on_closed = [&](int64_t round, bool shortened) {
    if (!churns || round == recorder.last_round())
      return give_verdict(round, shortened);
    churn.AfterRound(round, running,
                     std::bind_front(give_verdict, round, shortened));
  };
  world.log = [&](int peer, LogLevel level, absl::string_view text) {
    if (level == LogLevel::kInfo) return;
    // The status sums up the intended failures. Timeouts are not among them.
    if ((churns || BreaksLinks(options)) && level == LogLevel::kWarning &&
        !absl::StrContains(text, "gossip.edge_seconds"))
      return;
    const std::string line = absl::StrCat(names[peer], ": ", text);
    options.say ? options.say(level, line) : Log(level, line);
  };
  PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<GossipWorld> made,
                          GossipWorld::Create(std::move(world)));
  running = made.get();
  PARLEY_RETURN_IF_ERROR(made->Run());

  SimulatorResult result;
  result.spec = model.spec;
  result.virtual_time = made->world().Now() - absl::UnixEpoch();
  const GossipDriver& first = made->node(churn.members().front());
  std::string note;
  if (first.machine().committed_average() > first.machine().rounds()) {
    result.model = first.state().Model();
  } else if (traits.robust) {
    result.model = recorder.mean().Clone();
    note = kOwnModelsNote;
  } else {
    if (traits.pairs) {
      // A peer goes on exchanging after its last step.
      ConsensusMeter models;
      for (int i = 0; i < peers; ++i) {
        const ParameterVector& x = made->node(i).state().x();
        models.Add(x.elements(), 1, x);
      }
      result.model = models.Mean(model.start.dtype());
    } else {
      result.model = recorder.mean().Clone();
    }
    note = absl::StrCat(
        "; the final model is the mean of the peers' models, computed by the "
        "simulator because ",
        peers > kMostAveragingPeers
            ? absl::StrCat("the peers do not compute it themselves if there "
                           "are more than ",
                           kMostAveragingPeers, " of them")
            : "the peers' own final averaging failed");
    const std::string text =
        absl::StrCat("run ", config.name(), " finished", note);
    options.say ? options.say(LogLevel::kWarning, text)
                : Log(LogLevel::kWarning, text);
  }
  PARLEY_RETURN_IF_ERROR(recorder.Finish(result.model, note));
  result.status = recorder.status();
  return result;
}

}  // namespace parley
