#include "client/program/rendezvous_peer.h"

#include <algorithm>
#include <atomic>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/gossip/checkpoints/restore_state.h"
#include "client/gossip/gossip_driver.h"
#include "client/gossip/gossip_run.h"
#include "client/gossip/peer_report.h"
#include "client/program/loss_explosion.h"
#include "client/program/peer_evaluator.h"
#include "client/program/peer_results.h"
#include "client/program/peer_watcher.h"
#include "client/program/shared_trainer.h"
#include "client/program/unreachable_text.h"
#include "client/sdk/final_loss.h"
#include "client/session/site.h"
#include "common/base/log.h"
#include "common/base/map_lookup.h"
#include "common/base/mutex.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/config/goals.h"
#include "common/features/class_shares.h"
#include "common/features/gossip_algorithm.h"
#include "common/features/run_gossip.h"
#include "common/files/file_io.h"
#include "common/measures/model_measures.h"
#include "common/report/measured_peers.h"
#include "common/topology/schedule.h"
#include "common/wire/failure.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

constexpr char kSketchSeed[] = "sketch";
// A rendezvous that was started anew gives its peers 20 s to come back, and
// begins an epoch without those that have not a moment later.
constexpr absl::Duration kComeBack = absl::Seconds(22);

// To a PeerReport, a PeerDone or a PeerEvaluation.
template <typename Message>
void AddHeldOut(const PeerEvaluator::Findings& findings, Message* message) {
  if (!findings.held_out) return;
  const TrainResult& found = *findings.held_out;
  message->mutable_held_out()->insert(found.metrics.begin(),
                                      found.metrics.end());
  message->set_held_out_rows(found.examples);
  const auto measures = found.blobs.find(kMeasuresBlob);
  if (measures != found.blobs.end()) message->set_measures(measures->second);
}

class RendezvousPeer final : public PeerHost {
 public:
  explicit RendezvousPeer(RendezvousPeerOptions options)
      : options_(std::move(options)),
        endpoint_(options_.make_endpoint
                      ? options_.make_endpoint()
                      : MakeGrpcPeerEndpoint(options_.listen, options_.address,
                                             options_.dial, options_.site,
                                             options_.coordinator)) {}

  ~RendezvousPeer() override {
    gate_.Open(nullptr);
    if (node_ != nullptr) node_->Stop("the client is shutting down");
    if (evaluator_) evaluator_->Stop();
    endpoint_->StopListening();
    node_.reset();
    watcher_.reset();
    evaluator_.reset();
  }

  absl::Status Open(const v1::Registered& run, const std::string& name,
                    std::function<void(v1::PeerStatus)> on_status) override {
    store_.reset();
    if (options_.state.empty() || run.run_id() == 0) {
      on_status({});
      return absl::OkStatus();
    }
    const auto notify =
        [on_status](const std::vector<v1::PeerCheckpoint>& held) {
          v1::PeerStatus status;
          status.set_keeps_checkpoints(true);
          status.mutable_checkpoint()->Assign(held.begin(), held.end());
          on_status(std::move(status));
        };
    PARLEY_ASSIGN_OR_RETURN(
        store_, CheckpointStore::Open(
                    absl::StrCat(options_.state, "/gossip-", name, "-",
                                 absl::Hex(run.run_id(), absl::kZeroPad16)),
                    notify));
    notify(store_->List());
    return absl::OkStatus();
  }

  absl::StatusOr<std::string> Listen(const std::string& server) override {
    return endpoint_->Listen(server, &gate_);
  }

  absl::Status Begin(Setup setup) override {
    const v1::RunConfig& config = setup.registered.config();
    Membership members;
    members.epoch = setup.membership.epoch();
    if (setup.membership.has_graph_epoch())
      members.graph_epoch = setup.membership.graph_epoch();
    int self = -1;
    for (const v1::Membership::Member& member : setup.membership.member()) {
      const int index = static_cast<int>(members.peers.size());
      if (member.index() != index) {
        return absl::InvalidArgumentError(
            "protocol error (is the coordinator a different Parley version?): "
            "the coordinator's peer list has gaps in its indices");
      }
      if (member.name() == setup.name) self = index;
      members.peers.push_back({member.name(), member.name()});
    }
    PARLEY_RETURN_IF_ERROR(CheckPins(setup.membership, setup.name));
    // Of a peer that has begun before, where it was dropped.
    gate_.Open(nullptr);
    node_.reset();
    watcher_.reset();
    evaluator_.reset();  // what it did last is done
    work_.reset();
    control_.reset();
    own_ = ParameterVector();
    stopped_ = finishes_ = false;
    seconds_without_room_ = 0;
    refusal_ = absl::OkStatus();
    PARLEY_ASSIGN_OR_RETURN(GossipRun run,
                            MakeGossipRun(config, members, setup.name));
    if (run.spec.Hash() != setup.registered.spec_hash()) {
      return absl::InvalidArgumentError(
          "the coordinator's model differs from this peer's; use the same "
          "Parley version on both");
    }
    PARLEY_RETURN_IF_ERROR(endpoint_->AttachToRelay(
        setup.registered, setup.membership.member(self)));
    endpoint_->Update(setup.membership);
    // The node's three lanes, and evaluations.
    Executor* const work = options_.work ? options_.work : &work_.emplace(4);
    Executor* const control =
        options_.control ? options_.control : &control_.emplace(1);
    settings_ = run.node.machine.settings = setup.membership.settings();
    if (config.has_loop()) {
      run.node.scratch_folder = options_.state;
      // The coordinator removes a peer whose loop has stalled.
      run.node.machine.training_wait = absl::Minutes(10);
    }
    // A run that needs all peers waits for a slow one. If that hangs instead,
    // the coordinator's deadline ends the wait.
    needs_all_ = settings_.minimum_peers() >= setup.membership.member_size();
    if (needs_all_) run.node.machine.training_wait = absl::InfiniteDuration();
    trainer_.emplace(setup.trainer);
    evaluator_.emplace(config, setup.name, &*trainer_, work,
                       settings_.evaluates_average());
    results_ = {options_.save_model,
                options_.state,
                options_.no_results,
                config,
                run.spec,
                setup.name,
                [this, notify = setup.on_notice] {
                  if (notify) {
                    notify(v1::SiteNotice::CANNOT_SAVE,
                           "is waiting for disk space to save the model");
                  }
                  return WaitForRoom();
                }};
    const bool pairs = config.gossip().has_ad_psgd();
    if (const int64_t last = setup.membership.last_round();
        last > 0 && !pairs) {
      run.node.machine.rounds = std::min(run.node.machine.rounds, last);
    }
    on_done_ = std::move(setup.on_done);
    v1::PeerHello& hello = run.node.machine.hello;
    hello.set_index(self);
    hello.set_name(setup.name);
    // Each node has one of its own: none knows what an earlier one decided.
    const v1::Membership::Member& member = setup.membership.member(self);
    since_ = member.since();
    hello.set_incarnation(setup.incarnation + since_);
    hello.set_run_id(setup.registered.run_id());
    // A peer that is lost in the last average is found out, and an epoch begins
    // without it; also by a rendezvous that was started anew.
    run.node.machine.epoch_wait =
        std::max(absl::Milliseconds(setup.registered.lease_ms()), kComeBack) +
        3 * run.node.machine.edge_timeout;
    // All were there when the membership was made. Since then one may have
    // died; or the rendezvous did, before it had told them all.
    run.node.machine.start_wait =
        GossipMachine::kAloneAfter * run.node.machine.edge_timeout;
    // Whoever was there from the beginning, and is late, has a model and may
    // begin where the others are.
    if (since_ > 0 && !pairs) {
      run.node.machine.joins = !member.has_resumes_from();
      run.node.machine.first_round = setup.membership.first_round();
    }
    checkpoints_ = setup.membership.has_settings() ? store_ : nullptr;
    if (pairs) {
      if (checkpoints_ != nullptr) ResumeFromNewest(*checkpoints_, &run.node);
    } else if (member.has_resumes_from()) {
      if (checkpoints_ == nullptr) {
        return absl::FailedPreconditionError(
            "the run resumes from a checkpoint, but this client has no "
            "--state");
      }
      run.node.resumes_from = member.resumes_from();
    }
    run.node.on_evaluation =
        [this](std::shared_ptr<const ParameterVector> average) {
          evaluator_->OnAverage(std::move(average));
        };
    run.node.on_round = [this, report = std::move(setup.on_report),
                         seed = Rng(config.seed(), kSketchSeed).Next()](
                            const GossipRound& round, const PeerState& state) {
      Tell(round, state, ReportOf(round, state, node_->machine().epoch(), seed),
           report);
    };
    run.node.on_saved = [notify = setup.on_notice](bool saved) {
      if (!notify) return;
      notify(v1::SiteNotice::CANNOT_SAVE,
             saved ? "" : "cannot save its checkpoints (see its log)");
    };
    run.node.on_unreachable = [this, notify = std::move(setup.on_notice)](
                                  const gossip_effect::Unreachable& report) {
      const std::string text =
          UnreachableText(report, [this](const std::string& name) {
            return endpoint_->AddressOf(name);
          });
      if (!text.empty()) LogWarning("this peer ", text);
      if (notify) notify(v1::SiteNotice::PEER_UNREACHABLE, text);
    };
    GossipDriverSeams seams = {.transport = endpoint_.get(),
                               .clock = options_.clock,
                               .control = control,
                               .work = work,
                               .plan = std::make_shared<EdgePlan>(run.schedule),
                               .trainer = &*trainer_,
                               .checkpoints = checkpoints_.get()};
    PARLEY_ASSIGN_OR_RETURN(
        watcher_, MakePeerWatcher({config, results_.FolderOfModels(),
                                   options_.max_model_bytes, options_.site},
                                  run, seams));
    seams.watcher = watcher_.get();
    seams.outage = [this] { return endpoint_->RelayOutage(); };
    PARLEY_ASSIGN_OR_RETURN(node_,
                            GossipDriver::Create(std::move(run.node), seams));
    if (options_.at_work != nullptr) ++*options_.at_work;
    gate_.Open(node_.get());
    node_->Start([this](absl::Status status) {
      // Not on the node's own sequence: the rest takes long.
      evaluator_->Post([this, status = std::move(status)] { End(status); });
    });
    Follow(setup.membership);
    return absl::OkStatus();
  }

  void Update(const v1::Membership& membership) override {
    if (const absl::Status pins = CheckPins(membership, results_.name);
        !pins.ok()) {
      LogWarning(pins.message());
      if (!stopped_) refusal_ = pins;
      return Stop(std::string(pins.message()));
    }
    endpoint_->Update(membership);
    const v1::RunConfig& config = results_.config;
    GossipMembership next;
    next.epoch = membership.epoch();
    next.first_round = membership.first_round();
    next.self = -1;
    for (const v1::Membership::Member& member : membership.member()) {
      if (member.name() == results_.name) next.self = member.index();
      next.names.push_back(member.name());
      next.since.push_back(member.since());
    }
    next.addresses = next.names;
    const ScheduleKey key = ScheduleKeyOf(config.seed(), membership);
    auto schedule = Schedule::Create(GossipTopologyOf(config), key);
    const int64_t last = membership.last_round() > 0 ? membership.last_round()
                                                     : config.stop().rounds();
    if (!schedule.ok() && next.first_round > last) {
      // The average at the end is all that is left, and needs no graph: any one
      // that all of them make will do.
      TopologyOptions ring;
      ring.kind = "ring";
      schedule = Schedule::Create(ring, key);
    }
    if (!schedule.ok()) {
      // The rendezvous has made it, too.
      return node_->Stop(absl::StrCat(
          "cannot build the topology for the new peer list (version ",
          next.epoch, "): ", schedule.status().message()));
    }
    next.plan = std::make_shared<EdgePlan>(*std::move(schedule));
    // A peer that stops pausing has to know of the new list by then.
    node_->ChangeMembership(std::move(next));
    Follow(membership);
  }

  void Judge(const v1::PeerVerdict& verdict) override {
    best_round_ = verdict.best_round();
    node_->Judge({verdict.round(), verdict.best_round()});
  }

  v1::ResultPiece ReadResult(const v1::ResultRequest& request) override {
    v1::ResultPiece piece;
    *piece.mutable_request() = request;
    const ParameterVector* model =
        (request.best() ? sent_best_ : sent_average_).get();
    if (model != nullptr && std::cmp_less(request.offset(), model->bytes())) {
      piece.set_data(
          model->data() + request.offset(),
          std::min<uint64_t>(kInlineBytes, model->bytes() - request.offset()));
    }
    return piece;
  }

  void DiscardResult() override {
    if (has_saved_.exchange(false)) results_.DiscardAverage();
  }

  void NoteWarnings(const std::string& json) override {
    if (has_saved_) results_.NoteWarnings(json);
  }

  bool IsWorking() override {
    const bool is_finishing = finishes_ && seconds_without_room_ == 0;
    return node_->HasWorked() || evaluator_->is_evaluating() || is_finishing;
  }

  void Leave(const std::string& reason) override {
    // Pairs have nothing to hand over. Neither has a peer without which the run
    // cannot go on, since all will resume from a checkpoint when it returns.
    const bool will_resume =
        needs_all_ && checkpoints_ != nullptr && !results_.config.has_loop();
    if (node_->pairwise() != nullptr || will_resume) return Stop(reason);
    node_->Leave(reason);
  }

  void Stop(const std::string& reason) override {
    stopped_ = true;
    evaluator_->Stop();
    node_->Stop(reason);
  }

 private:
  using OnReport = std::function<void(v1::PeerReport)>;

  // The links check the keys. This only explains early why some would fail.
  absl::Status CheckPins(const v1::Membership& membership,
                         const std::string& self) const {
    const auto& pins = options_.site.secure_sum().sites();
    for (const v1::Membership::Member& member : membership.member()) {
      if (pins.empty() || member.name() == self ||
          std::ranges::count(pins, member.name(), &v1::PinnedSite::name) > 0)
        continue;
      return RefusedBySite(
          absl::StrCat("the run includes ", Printable(member.name()),
                       ", whose key this site has not pinned; list the pinned "
                       "sites in cohort.clients"),
          "secure_sum.sites");
    }
    return absl::OkStatus();
  }

  // Returns whether the coordinator will keep a copy that this site can fetch.
  bool CanFetchResult() const {
    const v1::RunConfig& config = results_.config;
    return config.gossip().send_result() && results_.save_model.empty() &&
           !config.checkpoints().withhold_final_model() &&
           !TraitsOf(AlgorithmOptionsOf(config)).robust;
  }

  // Returns false if the peer is not to try saving its model again.
  bool WaitForRoom() {
    constexpr int kPatienceSeconds = 5;
    if (++seconds_without_room_ > kPatienceSeconds && CanFetchResult())
      return false;
    absl::SleepFor(absl::Seconds(1));
    return !stopped_;
  }

  void Follow(const v1::Membership& membership) {
    if (membership.last_round() > 0) node_->EndAfter(membership.last_round());
    node_->SetMinimum(
        {membership.settings().minimum_peers(), membership.paused()});
  }

  // On the node's sequence.
  void Tell(const GossipRound& round, const PeerState& state,
            v1::PeerReport report, const OnReport& on_report) {
    if (const auto loss = FindValue(round.trained.metrics, "loss");
        loss && explosion_.Add(*loss) && !stopped_) {
      refusal_ =
          DivergedError("its loss has exploded; try a smaller step size");
      Stop(std::string(refusal_.message()));
    }
    if (const auto loss = report.scalars().find("loss");
        loss != report.scalars().end() && checkpoints_ != nullptr) {
      checkpoints_->NoteLoss(loss->second, report.examples());
    }
    if (!round.measured.empty()) {
      *report.mutable_average_direction() = ToMessage(round.measured);
    }
    // The time depends on the sizes of the batches.
    if (results_.config.privacy().has_dp()) {
      report.clear_seconds();
      report.clear_fingerprint();
    }
    std::optional<ParameterVector> model;
    const int64_t rounds = node_->machine().rounds();
    // The last round is evaluated at the end, beside the average.
    if (round.round == rounds && evaluator_->evaluates()) own_ = state.Model();
    if (round.evaluation_follows ||
        (round.round < rounds && evaluator_->Evaluates(round.round))) {
      model = state.Model();
    }
    report.set_awaits_verdict(round.evaluation_follows &&
                              settings_.awaits_verdicts());
    evaluator_->Tell(
        round, std::move(model),
        [report = std::move(report), on_report](
            PeerEvaluator::Findings own,
            std::optional<PeerEvaluator::Findings> average) mutable {
          report.mutable_evaluation()->insert(own.test_set.begin(),
                                              own.test_set.end());
          AddHeldOut(own, &report);
          if (average) {
            v1::PeerEvaluation& found = *report.mutable_average();
            found.mutable_test_set()->insert(average->test_set.begin(),
                                             average->test_set.end());
            found.mutable_confusion()->Add(average->confusion.begin(),
                                           average->confusion.end());
            AddHeldOut(*average, &found);
          }
          on_report(std::move(report));
        });
  }

  void End(const absl::Status& status) {
    finishes_ = true;
    absl::StatusOr<v1::PeerDone> done =
        status.ok() ? Finish() : absl::StatusOr<v1::PeerDone>(status);
    if (stopped_ && !refusal_.ok()) done = refusal_;
    if (options_.at_work != nullptr) --*options_.at_work;
    std::move(on_done_)(std::move(done));
  }

  absl::StatusOr<v1::PeerDone> Finish() {
    if (stopped_) {
      return absl::CancelledError(
          "this client was stopped before the gossip run ended");
    }
    if (node_->left()) {
      return absl::CancelledError(
          "this client left the gossip run before it ended");
    }
    const PeerState& state = node_->state();
    const GossipMachine& machine = node_->machine();
    const auto model = std::make_shared<const ParameterVector>(state.Model());
    const auto best = settings_.keeps_best() ? state.best() : nullptr;
    v1::PeerDone done;
    done.set_since(since_);
    done.set_last_round(machine.rounds());
    for (const std::string& name : endpoint_->EverRelayed())
      done.add_relayed(name);
    done.set_model_hash(model->Hash());
    done.set_averaged(machine.committed_average() > machine.rounds());
    if (TraitsOf(AlgorithmOptionsOf(results_.config)).robust) {
      PARLEY_RETURN_IF_ERROR(
          results_.SaveWithoutAverage(*model, machine.self() == 0));
    } else if (!done.averaged()) {
      LogWarning(
          "the peers could not compute the final average of their models; this "
          "peer keeps its own model");
      results_.KeepOwn(*model, state.omega());
    } else {
      PARLEY_RETURN_IF_ERROR(SaveAverage(model, best, &done));
    }
    if (evaluator_->evaluates()) Evaluate(*model, &done);
    if (done.averaged() && NeedsFinalLoss(results_.config))
      Score(*model, &done);
    return done;
  }

  absl::Status SaveAverage(
      const std::shared_ptr<const ParameterVector>& average,
      const std::shared_ptr<const ParameterVector>& best, v1::PeerDone* done) {
    const int64_t round = node_->machine().rounds();
    int64_t best_round = settings_.keeps_best() ? best_round_ : 0;
    if (best != nullptr) {
      best_round = node_->state().best_round();
      done->set_best_round(best_round);
      done->set_best_hash(best->Hash());
    } else if (settings_.keeps_best()) {
      LogWarning(
          "this peer does not have the best round's model, so the one that it "
          "saves is not the run's result");
    }
    const absl::Status saved =
        results_.SaveAverage(*average, round, best.get(), best_round);
    has_saved_ = saved.ok();
    done->set_unsaved(IsDiskFull(saved) && CanFetchResult());
    if (!done->unsaved()) PARLEY_RETURN_IF_ERROR(saved);
    if (results_.config.gossip().send_result()) {
      sent_average_ = average;
      sent_best_ = best;
    }
    return absl::OkStatus();
  }

  void Score(const ParameterVector& model, v1::PeerDone* done) {
    TrainTask task;
    task.round = node_->machine().rounds();
    task.client = results_.name;
    task.cancelled = &stopped_;
    AddClassShares(node_->common().class_shares, task.values);
    const FinalLoss scored = ScoreTrainingRows(*trainer_, task, model);
    done->mutable_final_means()->insert(scored.means.begin(),
                                        scored.means.end());
    done->set_final_rows(scored.rows);
  }

  void Evaluate(const ParameterVector& model, v1::PeerDone* done) {
    const int64_t round = node_->machine().rounds();
    const PeerEvaluator::Findings average = evaluator_->Evaluate(
        round, model, done->averaged() || !results_.config.privacy().has_dp());
    done->mutable_evaluation()->insert(average.test_set.begin(),
                                       average.test_set.end());
    done->mutable_confusion()->Add(average.confusion.begin(),
                                   average.confusion.end());
    AddHeldOut(average, done->mutable_average());
    if (own_.elements() == 0) return;
    const PeerEvaluator::Findings own =
        evaluator_->Evaluate(round, own_, !results_.config.privacy().has_dp());
    done->mutable_own_evaluation()->insert(own.test_set.begin(),
                                           own.test_set.end());
    AddHeldOut(own, done);
  }

  const RendezvousPeerOptions options_;
  // Of Begin on: most runs have no use for them.
  std::optional<ThreadPool> control_;
  std::optional<ThreadPool> work_;
  PeerGate gate_;
  const std::unique_ptr<PeerEndpoint> endpoint_;
  std::shared_ptr<CheckpointStore> store_;  // Set by Open; may be null.

  // Set by Begin.
  std::shared_ptr<CheckpointStore> checkpoints_;  // The node's; may be null.
  std::optional<SharedTrainer> trainer_;
  std::optional<PeerEvaluator> evaluator_;
  v1::PeerSettings settings_;
  PeerResults results_;
  int64_t since_ = 0;
  bool needs_all_ = false;  // The run cannot continue without any member.
  absl::AnyInvocable<void(absl::StatusOr<v1::PeerDone>) &&> on_done_;
  std::unique_ptr<RoundWatcher> watcher_;
  std::unique_ptr<GossipDriver> node_;
  ParameterVector own_;  // before the average; of the node's sequence, then End
  int64_t best_round_ = 0;  // As in the latest verdict.
  // With gossip.send_result; set before `on_done_`, and read only after it.
  std::shared_ptr<const ParameterVector> sent_average_, sent_best_;

  LossExplosion explosion_;  // Of the node's sequence.
  absl::Status refusal_;     // It is set before `stopped_`.
  std::atomic<bool> stopped_ = false;
  std::atomic<bool> has_saved_ = false;  // The final average.
  std::atomic<bool> finishes_ = false;   // It saves and evaluates the result.
  std::atomic<int> seconds_without_room_ = 0;
};

}  // namespace

std::unique_ptr<PeerHost> MakeRendezvousPeer(RendezvousPeerOptions options) {
  return std::make_unique<RendezvousPeer>(std::move(options));
}

}  // namespace parley
