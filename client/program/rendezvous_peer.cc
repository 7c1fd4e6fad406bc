#include "client/program/rendezvous_peer.h"

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/gossip/gossip_driver.h"
#include "client/gossip/gossip_run.h"
#include "client/gossip/peer_report.h"
#include "client/program/peer_evaluator.h"
#include "client/program/peer_watcher.h"
#include "client/program/shared_trainer.h"
#include "client/program/unreachable_text.h"
#include "client/rpc/peer_service.h"
#include "client/rpc/peer_transport.h"
#include "client/session/final_model.h"
#include "common/base/executor.h"
#include "common/base/log.h"
#include "common/base/mutex.h"
#include "common/base/random.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"
#include "common/features/gossip_algorithm.h"
#include "common/features/run_gossip.h"
#include "common/files/file_io.h"
#include "common/files/peer_models.h"
#include "common/files/safetensors.h"
#include "common/measures/model_measures.h"
#include "common/report/measured_peers.h"
#include "common/rpc/address.h"
#include "common/setup/model_notes.h"
#include "common/topology/schedule.h"

namespace parley {
namespace {

constexpr char kSketchSeed[] = "sketch";
// Connections beside the peers' own: health checks, and peers that dial again.
constexpr int kSpareConnections = 1000;
// A rendezvous that was started anew gives its peers 20 s to come back, and
// begins an epoch without those that have not a moment later.
constexpr absl::Duration kComeBack = absl::Seconds(22);

// Takes links for the node once there is one.
class Gate final : public PeerAcceptor {
 public:
  void Open(PeerAcceptor* to) {
    MutexLock lock(mu_);
    to_ = to;
  }
  PeerLinkListener* Accept(PeerOrigin origin,
                           std::unique_ptr<PeerLink> link) override {
    MutexLock lock(mu_);  // a node that ends is not called any more
    // Whoever is turned away dials again.
    return to_ == nullptr ? nullptr
                          : to_->Accept(std::move(origin), std::move(link));
  }

 private:
  Mutex mu_;
  PeerAcceptor* to_ GUARDED_BY(mu_) = nullptr;
};

// Dials peers by their names, wherever they are at present.
class AddressBook final : public PeerTransport {
 public:
  static constexpr size_t kMostEntries = 4 * kMostPeers;

  explicit AddressBook(DialOptions dial) : dial_(std::move(dial)) {}

  void Update(const v1::Membership& membership) {
    MutexLock lock(mu_);
    // Of earlier epochs, as far as they were never dialled.
    if (entries_.size() > kMostEntries) {
      std::erase_if(entries_, [](const auto& entry) {
        return entry.second.transport == nullptr;
      });
    }
    for (const v1::Membership::Member& member : membership.member()) {
      entries_[member.name()].address = member.address();
    }
  }

  std::string AddressOf(const std::string& name) {
    MutexLock lock(mu_);
    return entries_[name].address;
  }

  std::unique_ptr<PeerLink> Dial(const std::string& name,
                                 PeerLinkListener* listener) override {
    PeerTransport* transport;
    std::string address;
    {
      MutexLock lock(mu_);
      Entry& entry = entries_[name];
      if (entry.transport == nullptr) {
        DialOptions dial = dial_;
        dial.expected_name = name;
        entry.transport = std::make_unique<GrpcPeerTransport>(std::move(dial));
      }
      transport = entry.transport.get();
      address = entry.address;
    }
    return transport->Dial(address, listener);
  }

 private:
  struct Entry {
    std::string address;
    std::unique_ptr<PeerTransport> transport;  // expects the name
  };
  const DialOptions dial_;
  Mutex mu_;
  std::map<std::string, Entry> entries_ GUARDED_BY(mu_);
};

class RendezvousPeer final : public PeerHost {
 public:
  explicit RendezvousPeer(RendezvousPeerOptions options)
      : options_(std::move(options)), book_(options_.dial) {}

  ~RendezvousPeer() override {
    gate_.Open(nullptr);
    if (node_ != nullptr) node_->Stop("the client is shutting down");
    if (evaluator_) evaluator_->Stop();
    server_.reset();
    node_.reset();
    watcher_.reset();
    evaluator_.reset();
  }

  absl::StatusOr<std::string> Listen(const std::string& server) override {
    std::string listen = options_.listen;
    if (listen.empty()) {
      PARLEY_ASSIGN_OR_RETURN(const std::string host, LocalHostTowards(server));
      listen = absl::StrCat(host, ":0");
    }
    PARLEY_ASSIGN_OR_RETURN(
        server_,
        PeerServer::Start({.address = listen,
                           .security = options_.dial.security,
                           .lookahead_bytes = options_.dial.lookahead_bytes,
                           .max_connections = kSpareConnections},
                          &gate_));
    const HostAndPort own = SplitAddress(listen),
                      told = options_.address.empty()
                                 ? own
                                 : SplitAddress(options_.address);
    std::string host = absl::StrContains(told.host, ':')
                           ? absl::StrCat("[", told.host, "]")
                           : told.host;
    if (told.host.empty() || told.host == "0.0.0.0" || told.host == "::") {
      PARLEY_ASSIGN_OR_RETURN(host, LocalHostTowards(server));
    }
    return absl::StrCat(
        host, ":",
        told.port == "0" ? absl::StrCat(server_->port()) : told.port);
  }

  absl::Status Begin(Setup setup) override {
    const v1::RunConfig& config = setup.registered.config();
    Membership members;
    members.epoch = setup.membership.epoch();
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
    // Of a peer that has begun before, where it was dropped.
    gate_.Open(nullptr);
    node_.reset();
    watcher_.reset();
    evaluator_.reset();  // what it did last is done
    work_.reset();
    control_.reset();
    own_ = ParameterVector();
    stopped_ = false;
    PARLEY_ASSIGN_OR_RETURN(GossipRun run,
                            MakeGossipRun(config, members, setup.name));
    if (run.spec.Hash() != setup.registered.spec_hash()) {
      return absl::InvalidArgumentError(
          "the coordinator's model differs from this peer's; use the same "
          "Parley version on both");
    }
    book_.Update(setup.membership);
    control_.emplace(1);
    work_.emplace(3);  // the node's two lanes, and evaluations
    trainer_.emplace(setup.trainer);
    evaluator_.emplace(config, setup.name, &*trainer_, &*work_);
    name_ = setup.name;
    config_ = config;
    spec_ = run.spec;
    if (const int64_t last = setup.membership.last_round(); last > 0) {
      run.node.machine.rounds = std::min(run.node.machine.rounds, last);
    }
    rounds_ = run.node.machine.rounds;
    on_done_ = std::move(setup.on_done);
    v1::PeerHello& hello = run.node.machine.hello;
    hello.set_index(self);
    hello.set_name(setup.name);
    // Each node has one of its own: none knows what an earlier one decided.
    const int64_t since = setup.membership.member(self).since();
    hello.set_incarnation(setup.incarnation + since);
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
    if (since > 0) {
      run.node.machine.joins = true;
      run.node.machine.first_round = setup.membership.first_round();
    }
    run.node.on_round = [this, report = std::move(setup.on_report),
                         seed = Rng(config.seed(), kSketchSeed).Next()](
                            const GossipRound& round, const PeerState& state) {
      Tell(round, state, ReportOf(round, state, node_->machine().epoch(), seed),
           report);
    };
    run.node.on_unreachable = [this, notify = std::move(setup.on_notice)](
                                  const gossip_effect::Unreachable& report) {
      const std::string text = UnreachableText(
          report,
          [this](const std::string& name) { return book_.AddressOf(name); });
      if (!text.empty()) LogWarning("this peer ", text);
      if (notify) notify(v1::SiteNotice::PEER_UNREACHABLE, text);
    };
    GossipDriverSeams seams = {.transport = &book_,
                               .clock = options_.clock,
                               .control = &*control_,
                               .work = &*work_,
                               .plan = std::make_shared<EdgePlan>(run.schedule),
                               .trainer = &*trainer_};
    PARLEY_ASSIGN_OR_RETURN(
        watcher_, MakePeerWatcher({config, FolderOfModels(),
                                   options_.max_model_bytes, options_.site},
                                  run, seams));
    seams.watcher = watcher_.get();
    PARLEY_ASSIGN_OR_RETURN(node_,
                            GossipDriver::Create(std::move(run.node), seams));
    if (options_.at_work != nullptr) ++*options_.at_work;
    gate_.Open(node_.get());
    node_->Start([this](absl::Status status) {
      // Not on the node's own sequence: the rest takes long.
      evaluator_->Post([this, status = std::move(status)] { End(status); });
    });
    return absl::OkStatus();
  }

  void Update(const v1::Membership& membership) override {
    book_.Update(membership);
    if (membership.last_round() > 0) node_->EndAfter(membership.last_round());
    GossipMembership next;
    next.epoch = membership.epoch();
    next.first_round = membership.first_round();
    next.self = -1;
    for (const v1::Membership::Member& member : membership.member()) {
      if (member.name() == name_) next.self = member.index();
      next.names.push_back(member.name());
      next.since.push_back(member.since());
    }
    next.addresses = next.names;
    const ScheduleKey key = {.seed = config_.seed(),
                             .epoch = next.epoch,
                             .peers = membership.member_size()};
    auto schedule = Schedule::Create(GossipTopologyOf(config_), key);
    if (!schedule.ok() && next.first_round > rounds_) {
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
    node_->ChangeMembership(std::move(next));
  }

  void Leave(const std::string& reason) override {
    if (node_->pairwise() != nullptr) return Stop(reason);  // nothing to give
    node_->Leave(reason);
  }

  void Stop(const std::string& reason) override {
    stopped_ = true;
    evaluator_->Stop();
    node_->Stop(reason);
  }

 private:
  using OnReport = std::function<void(v1::PeerReport)>;

  // That the ensemble's folder is made in.
  std::string FolderOfModels() const {
    namespace fs = std::filesystem;
    fs::path saved = options_.save_model;
    if (saved.empty())
      return fs::path(options_.state) / absl::StrCat(config_.name(), ".models");
    // Models of other names may share their folder with other runs'.
    return saved.filename() == "model.safetensors"
               ? saved.parent_path()
               : saved.replace_extension(".models");
  }

  // On the node's sequence.
  void Tell(const GossipRound& round, const PeerState& state,
            v1::PeerReport report, const OnReport& on_report) {
    if (!round.measured.empty()) {
      *report.mutable_average_direction() = ToMessage(round.measured);
    }
    std::optional<ParameterVector> model;
    const int64_t rounds = node_->machine().rounds();
    if (round.round == rounds) {
      // Evaluated at the end, beside the average.
      if (evaluator_->evaluates()) own_ = state.Model();
    } else if (round.round < rounds && evaluator_->Evaluates(round.round)) {
      model = state.Model();
    }
    evaluator_->Tell(round.round, std::move(model),
                     [report = std::move(report),
                      on_report](PeerEvaluator::Findings found) mutable {
                       report.mutable_evaluation()->insert(
                           found.test_set.begin(), found.test_set.end());
                       if (found.held_out) AddHeldOut(*found.held_out, &report);
                       on_report(std::move(report));
                     });
  }

  // To a PeerReport or a PeerDone.
  template <typename Message>
  static void AddHeldOut(const TrainResult& found, Message* message) {
    message->mutable_held_out()->insert(found.metrics.begin(),
                                        found.metrics.end());
    message->set_held_out_rows(found.examples);
    const auto measures = found.blobs.find(kMeasuresBlob);
    if (measures != found.blobs.end()) message->set_measures(measures->second);
  }

  void End(const absl::Status& status) {
    absl::StatusOr<v1::PeerDone> done =
        status.ok() ? Finish() : absl::StatusOr<v1::PeerDone>(status);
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
    const ParameterVector model = node_->state().Model();
    v1::PeerDone done;
    done.set_model_hash(model.Hash());
    done.set_averaged(node_->machine().committed_average() >
                      node_->machine().rounds());
    if (TraitsOf(AlgorithmOptionsOf(config_)).robust) {
      PARLEY_RETURN_IF_ERROR(SaveWithoutAverage(model));
    } else if (!done.averaged()) {
      LogWarning(
          "the peers could not compute the final average of their models; this "
          "peer keeps its own model");
      KeepOwn(model);
    } else if (!ResultPath().empty()) {
      PARLEY_RETURN_IF_ERROR(Save(model, ResultPath()));
    }
    if (evaluator_->evaluates()) Evaluate(model, &done);
    return done;
  }

  std::string ResultPath() const {
    return FinalModelPath(options_.save_model,
                          options_.no_results ? "" : options_.state,
                          config_.name());
  }

  // A file named model.safetensors is that of a run's folder, which several
  // peers may share. It gets the first peer's model.
  absl::Status SaveWithoutAverage(const ParameterVector& model) const {
    const std::string path = ResultPath();
    if (path.empty()) return absl::OkStatus();
    if (std::filesystem::path(path).filename() == "model.safetensors") {
      PARLEY_RETURN_IF_ERROR(Save(model, PeerModelPath(path, name_)));
      if (node_->machine().names().front() != name_) return absl::OkStatus();
    }
    return Save(model, path);
  }

  // Other peers of this machine may write the same file.
  absl::Status Save(const ParameterVector& model,
                    const std::string& path) const {
    const std::string own = absl::StrCat(path, ".", name_);
    std::error_code error;
    // Outside a run's folder, `parley predict` needs the model's description.
    const bool alone = !std::filesystem::exists(
        std::filesystem::path(path).replace_filename("journal"), error);
    const auto write = [&]() -> absl::Status {
      PARLEY_RETURN_IF_ERROR(PrepareModelFile(
          path, alone ? config_.model().exported().path() : ""));
      return WriteSafetensors(own, spec_, model,
                              alone ? ModelNotes(config_) : FileNotes());
    };
    PARLEY_RETURN_IF_ERROR(
        WriteWhenThereIsRoom(write, [this] { return Pause(); }));
    std::filesystem::rename(own, path, error);
    if (!error) {
      LogInfo("saved the model to ", path);
      return SyncFolder(std::filesystem::path(path).parent_path());
    }
    return absl::UnknownError(
        absl::StrCat("cannot write ", path, ": ", error.message()));
  }

  void KeepOwn(const ParameterVector& model) const {
    std::string average = options_.save_model;
    if (average.empty()) {
      average = (std::filesystem::path(options_.state) /
                 absl::StrCat(config_.name(), ".safetensors"))
                    .string();
    }
    const std::string own = PeerModelPath(average, name_);
    const absl::Status kept = WriteWhenThereIsRoom(
        [&] {
          return WriteSafetensors(own, spec_, model, node_->state().omega());
        },
        [this] { return Pause(); });
    if (kept.ok()) {
      LogWarning(
          "saved this peer's model to ", own,
          "; to average it with the other peers' models, run: parley model "
          "average ",
          ShellWord(own), " FILE... --out ", ShellWord(average));
    } else {
      LogError("cannot save this peer's model: ", kept.message());
    }
  }

  // While the disk is full; false: no longer.
  bool Pause() const {
    absl::SleepFor(absl::Seconds(1));
    return !stopped_;
  }

  void Evaluate(const ParameterVector& model, v1::PeerDone* done) {
    const int64_t round = node_->machine().rounds();
    const PeerEvaluator::Findings average =
        evaluator_->Evaluate(round, model, /*on_held_out=*/false);
    done->mutable_evaluation()->insert(average.test_set.begin(),
                                       average.test_set.end());
    done->mutable_confusion()->Add(average.confusion.begin(),
                                   average.confusion.end());
    if (own_.elements() == 0) return;
    const PeerEvaluator::Findings own = evaluator_->Evaluate(round, own_);
    done->mutable_own_evaluation()->insert(own.test_set.begin(),
                                           own.test_set.end());
    if (own.held_out) AddHeldOut(*own.held_out, done);
  }

  const RendezvousPeerOptions options_;
  // Of Begin on: most runs have no use for them.
  std::optional<ThreadPool> control_;
  std::optional<ThreadPool> work_;
  AddressBook book_;
  Gate gate_;
  std::unique_ptr<PeerServer> server_;

  // Set by Begin.
  std::optional<SharedTrainer> trainer_;
  std::optional<PeerEvaluator> evaluator_;
  v1::RunConfig config_;
  std::string name_;
  ParameterSpec spec_;
  int64_t rounds_ = 0;
  absl::AnyInvocable<void(absl::StatusOr<v1::PeerDone>) &&> on_done_;
  std::unique_ptr<RoundWatcher> watcher_;
  std::unique_ptr<GossipDriver> node_;
  ParameterVector own_;  // before the average; of the node's sequence, then End

  std::atomic<bool> stopped_ = false;
};

}  // namespace

std::unique_ptr<PeerHost> MakeRendezvousPeer(RendezvousPeerOptions options) {
  return std::make_unique<RendezvousPeer>(std::move(options));
}

}  // namespace parley
