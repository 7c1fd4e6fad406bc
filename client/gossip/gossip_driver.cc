#include "client/gossip/gossip_driver.h"

#include <algorithm>
#include <atomic>
#include <cmath>
#include <map>
#include <optional>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "client/gossip/checkpoints/restore_state.h"
#include "client/gossip/lane.h"
#include "client/gossip/link_events.h"
#include "common/base/lifetime.h"
#include "common/base/log_budget.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/base/wake_timer.h"
#include "common/features/class_shares.h"
#include "common/wire/fingerprint.h"
#include "common/wire/peer_checkpoint.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

constexpr size_t kMostSaid = 2000;  // bytes of a line, which may quote others

// Of the machine that follows the pairwise one: all peers were there just now,
// so it does not wait for ever for those that are not.
GossipMachineOptions ForTheAverage(GossipMachineOptions options) {
  options.first_round = options.rounds + 1;
  options.start_wait = std::min(
      options.start_wait, GossipMachine::kAloneAfter * options.edge_timeout);
  options.resumes = options.saves = false;
  options.follows_pairs = true;
  options.settings.Clear();
  return options;
}

}  // namespace

// All but Start, Post, Accept and the destructor runs on the sequence,
// or on `work` where it says so.
class GossipDriver::Impl {
 public:
  Impl(GossipDriverOptions options, GossipDriverSeams seams,
       std::unique_ptr<PeerState> state)
      : options_(std::move(options)),
        seams_(seams),
        addresses_(options_.addresses),
        state_(std::move(state)),
        machine_(TraitsOf(options_.algorithm).pairs
                     ? ForTheAverage(options_.machine)
                     : options_.machine,
                 seams.plan, Jitter()),
        timer_(seams.clock, &sequence_, [this] { Wake(); }),
        training_(seams.work, seams.control, &sequence_),
        mixing_(seams.work, seams.control, &sequence_),
        saving_(seams.work, seams.control, &sequence_),
        sequence_(seams.control) {
    if (!TraitsOf(options_.algorithm).pairs) return;
    pairwise_.emplace(options_.machine, seams.plan, options_.algorithm.seed,
                      Jitter());
    pairs_ = true;
  }

  ~Impl() {
    lifetime_.AwaitEnd([this] {
      Post(gossip_event::StopRequested{"the peer is shutting down"});
    });
  }

  void Start(Done done) {
    lifetime_.Start();
    sequence_.Post([this, done = std::move(done)]() mutable {
      done_ = std::move(done);
      round_began_ = seams_.clock->Now();
      Handle(gossip_event::Started{});
    });
  }

  void Post(GossipEvent event) {
    sequence_.Post([this, event = std::move(event)]() mutable {
      Handle(std::move(event));
    });
  }

  PeerLinkListener* Accept(PeerOrigin origin, std::unique_ptr<PeerLink> link) {
    if (origin.brings_model) {
      if (seams_.watcher == nullptr) return nullptr;
      return seams_.watcher->Accept(std::move(origin), std::move(link));
    }
    const uint64_t number = accepted_ += 2;
    auto connection = std::make_unique<Connection>(this, &sequence_, number);
    connection->link = std::move(link);
    PeerLinkListener* listener = connection.get();
    sequence_.Post([this, number, connection = std::move(connection),
                    origin = std::move(origin)]() mutable {
      if (exit_) return;
      links_[number] = std::move(connection);
      Handle(
          gossip_event::Accepted{number, std::move(origin.certificate_name)});
    });
    return listener;
  }

  bool HasWorked() {
    sequence_.Post([this] {
      uint64_t chunks = 0;
      for (const auto& [number, connection] : links_)
        chunks += connection->link->chunks();
      const bool has_moved = std::exchange(chunks_, chunks) < chunks;
      has_worked_ =
          has_moved || training_.busy() || mixing_.busy() || saving_.busy();
    });
    return has_worked_;
  }

  const PeerState& state() const { return *state_; }
  const GossipMachine& machine() const { return machine_; }
  const CommonValues& common() const { return common_; }
  const PairwiseMachine* pairwise() const {
    return pairwise_ ? &*pairwise_ : nullptr;
  }

 private:
  Rng Jitter() const {
    return Rng(options_.machine.hello.incarnation(),
               options_.machine.hello.name(), 0, "jitter");
  }

  using Connection = LinkEvents<Impl>;
  friend Connection;

  void Handle(GossipEvent event) {
    if (const auto* e = std::get_if<gossip_event::PayloadEnded>(&event)) {
      round_.bytes_received += e->bytes;
    }
    std::optional<uint64_t> closed;
    if (const auto* e = std::get_if<gossip_event::Closed>(&event)) {
      closed = e->link;
    }
    if (const auto* e = std::get_if<gossip_event::MembershipChanged>(&event);
        e != nullptr && pairs_) {
      epoch_to_average_ = e->membership;
    }
    // A peer that is told to go must not wait for the coordinator.
    is_leaving_ = is_leaving_ ||
                  std::holds_alternative<gossip_event::StopRequested>(event) ||
                  std::holds_alternative<gossip_event::LeaveRequested>(event);
    if (seams_.outage && !is_leaving_) outage_ = seams_.outage();
    const absl::Time now = now_ = std::max(now_, seams_.clock->Now() - outage_);
    for (GossipEffect& effect : pairs_ ? pairwise_->Step(std::move(event), now)
                                       : machine_.Step(std::move(event), now)) {
      std::visit([this](auto& e) { Perform(e); }, effect);
    }
    if (closed) links_.erase(*closed);
    if (pairs_ && pairwise_->averages()) {
      pairs_ = false;
      links_.clear();
      if (options_.on_unreachable) options_.on_unreachable({});
      if (epoch_to_average_) {
        Handle(gossip_event::MembershipChanged{*std::move(epoch_to_average_)});
      }
      return Handle(gossip_event::Started{});
    }
    SetTimer();
    FinishIfQuiet();
  }

  // ------------------------------------------------------------------- links

  PeerLink* LinkOf(uint64_t number) {
    const auto it = links_.find(number);
    return it == links_.end() ? nullptr : it->second->link.get();
  }
  void Perform(gossip_effect::Dial& e) {
    auto connection = std::make_unique<Connection>(this, &sequence_, e.link);
    connection->link =
        seams_.transport->Dial(addresses_[e.peer], connection.get());
    links_[e.link] = std::move(connection);
  }
  void Perform(gossip_effect::HangUp& e) { links_.erase(e.link); }
  void Perform(gossip_effect::Send& e) {
    if (const v1::PeerHello* hello = HelloIn(e.message);
        hello != nullptr && hello->has_resume_point()) {
      StateCheckpoints(*(e.message.has_hello()
                             ? e.message.mutable_hello()
                             : e.message.mutable_reverse_hello())
                            ->mutable_resume_point());
    }
    if (PeerLink* link = LinkOf(e.link)) link->Send(e.message);
  }
  // A peer that joined keeps advertising the range of the peer that it copied.
  void StateCheckpoints(v1::ResumePoint& point) const {
    const std::vector<v1::PeerCheckpoint> heads = seams_.checkpoints->List();
    if (heads.empty()) return;
    point.set_oldest(std::max(point.oldest(), heads.front().round()));
    point.set_newest(std::max(point.newest(), heads.back().round()));
  }
  void Perform(gossip_effect::MetPeer& e) {
    if (options_.on_met) options_.on_met(e.hello);
  }
  void Perform(gossip_effect::Arm& e) {
    if (PeerLink* link = LinkOf(e.link)) {
      link->ReceivePayload(state_->Staging(e));
    }
  }
  void Perform(gossip_effect::Disarm& e) {
    if (PeerLink* link = LinkOf(e.link)) link->ReceivePayload(nullptr);
  }
  void Perform(gossip_effect::SendPayload& e) {
    if (e.step.use() != v1::COPY_MODEL) {
      return SendPayload(e, state_->Source(e.peer, e.step));
    }
    // Doubts that are settled may change the model just now.
    mixing_.Run([this, e]() -> Closure {
      return [this, e, source = state_->Source(e.peer, e.step)] {
        SendPayload(e, source);
        FinishIfQuiet();
      };
    });
  }
  void SendPayload(const gossip_effect::SendPayload& e,
                   std::shared_ptr<ChunkSource> source) {
    PeerLink* link = LinkOf(e.link);
    if (link == nullptr) return;
    v1::PeerMessage message;
    v1::PeerBegin& begin = *message.mutable_begin();
    *begin.mutable_step() = e.step;
    begin.set_schedule_hash(machine_.schedule_hash());
    begin.set_weight(state_->OmegaOf(e.step));
    if (e.scale != 1) begin.set_scale(e.scale);
    begin.add_bytes(state_->BytesOf(e.peer, e.step));
    round_.bytes_sent += begin.bytes(0);
    round_.sent[e.peer] += begin.bytes(0);
    link->SendPayload(message, std::move(source));
  }

  // -------------------------------------------------------------------- work

  void Perform(gossip_effect::Train& e) {
    if (!pairs_ && !mixing_.busy()) return Train(e.round);
    // Doubts that are settled change the model first.
    mixing_.Run([this, round = e.round]() -> Closure {
      state_->TakeSnapshot();
      return [this, round] {
        if (!exit_) Train(round);
        FinishIfQuiet();
      };
    });
  }
  void Train(int64_t round) {
    TrainTask task;
    task.round = round;
    task.client = options_.machine.hello.name();
    if (options_.algorithm.equal_steps && common_.steps > 0)
      task.values[kEqualStepsValue] = common_.steps;
    AddClassShares(common_.class_shares, task.values);
    if (seams_.checkpoints != nullptr) {
      task.state_round = round - 1;
      task.keep_state_rounds = {machine_.checkpoint_round(), last_saved_,
                                machine_.rounds()};
      for (const v1::PeerCheckpoint& head : seams_.checkpoints->List()) {
        task.keep_state_rounds.push_back(head.round());
      }
    }
    training_.Run([this, task = std::move(task),
                   has_changed = machine_.epoch() > 0]() -> Closure {
      absl::StatusOr<TrainResult> result = state_->Train(seams_.trainer, task);
      if (result.ok()) state_->LimitStep(has_changed ? 1 : 4);
      const uint64_t fingerprint = state_->Fingerprint(task.round);
      if (result.ok() && result->examples > 0 && HasFingerprints(task.round) &&
          (fingerprint == 0 || state_->HasOnlyMovedStatistics())) {
        result->metrics[kUnchanged] = 1;
      }
      return [this, fingerprint, norms = state_->norms(),
              result = std::move(result)] {
        round_.fingerprint = fingerprint;
        if (result.ok()) round_.trained = *result;
        const int64_t steps =
            options_.algorithm.weighs_steps ? round_.trained.local_steps : 0;
        Handle(gossip_event::Trained{
            result.status(),
            {round_.trained.examples, static_cast<double>(steps), norms.change,
             ClassSharesIn(round_.trained.metrics)},
            norms.model});
      };
    });
  }
  void Perform(gossip_effect::Prepare& e) {
    const int64_t last = machine_.rounds();
    const bool tells = seams_.watcher != nullptr && !pairs_ && e.round > last &&
                       !std::exchange(averages_, true);
    mixing_.Run([this, e, tells, last]() -> Closure {
      if (tells) seams_.watcher->BeforeAverage(last, *state_);
      state_->Prepare(e.round, e.plain);
      return [this] { Handle(gossip_event::Prepared{}); };
    });
  }
  // Runs `change` on `work`. Afterwards the machine hears Staged if the change
  // `frees_staging`.
  template <typename F>
  void ChangeState(F change, bool frees_staging = false) {
    mixing_.Run([this, change = std::move(change), frees_staging]() -> Closure {
      change();
      if (!frees_staging) return [this] { FinishIfQuiet(); };
      return [this] { Handle(gossip_event::Staged{}); };
    });
  }
  void Perform(gossip_effect::Weigh& e) {
    // A peer that resumes counts its rows again, since they may have changed.
    // The checkpoint keeps the first count only if the trainer's counts vary,
    // or if others may need it when this peer has no step left to count in.
    rows_vary_ |= pairs_ || options_.machine.rows > 0 ||
                  e.rows != round_.trained.examples;
    if (!rows_vary_) e.rows = 0;
    common_ = e.common;
    round_.left_out = e.left_out;
    ChangeState([this, e] { state_->Weigh(e); });
  }
  void Perform(gossip_effect::Fold& e) {
    ChangeState([this, e] { state_->Fold(e); }, /*frees_staging=*/true);
  }
  void Perform(gossip_effect::OpenAllToAll& e) {
    ChangeState([this, e] { state_->OpenAllToAll(e.plain); },
                /*frees_staging=*/true);
  }
  void Perform(gossip_effect::SumSegment& e) {
    ChangeState([this, e] { state_->SumSegment(e); },
                /*frees_staging=*/true);
  }
  void Perform(gossip_effect::Give& e) {
    ChangeState([this, e] { state_->Give(e.peer, e.weight); });
  }
  void Perform(gossip_effect::KeepDoubt& e) {
    ChangeState([this, e] { state_->KeepDoubt(e); },
                /*frees_staging=*/e.step.use() == v1::EXCHANGE);
  }
  void Perform(gossip_effect::Settle& e) {
    ChangeState([this, e] { state_->Settle(e); });
  }
  void Perform(gossip_effect::TakeModel&) {
    ChangeState([this] { state_->TakeModel(); }, /*frees_staging=*/true);
  }
  void Perform(gossip_effect::TakeNothing&) {
    ChangeState([this] { state_->TakeNothing(); });
  }
  void Perform(gossip_effect::ChangeEpoch& e) {
    addresses_ = e.addresses;
    // The last round's evaluation counts in this one, but had the old indices.
    for (const auto& [peer, bytes] : std::exchange(round_.sent, {})) {
      if (peer < std::ssize(e.index) && e.index[peer] >= 0)
        round_.sent[e.index[peer]] = bytes;
    }
    ChangeState([this, e = std::move(e)] { state_->ChangeEpoch(e); });
  }
  void Perform(gossip_effect::CloseAverage& e) {
    ChangeState([this, e] { state_->CloseAverage(e.applied); });
  }
  void Perform(gossip_effect::Mix& e) {
    if (pairs_) machine_.CountPairwiseStep();
    std::optional<EndedRound> ended;
    if (seams_.watcher != nullptr && e.round <= machine_.rounds()) {
      ended = {e.round, machine_.rounds(), machine_.names(), addresses_[0]};
    }
    mixing_.Run([this, round = e.round, ended = std::move(ended)]() -> Closure {
      const absl::Status status = state_->Mix();
      AverageDirectionReport measured;
      if (ended && status.ok()) {
        measured = seams_.watcher->AfterRound(*ended, *state_);
      }
      return [this, round, status, measured = std::move(measured)]() mutable {
        round_.measured = std::move(measured);
        round_.evaluation_follows =
            !pairs_ && status.ok() && machine_.IsEvaluated();
        TellRound(round);
        Handle(gossip_event::Mixed{status});
      };
    });
  }

  void Perform(gossip_effect::EndEvaluation& e) {
    mixing_.Run([this, e]() -> Closure {
      return [this, average = state_->EndEvaluation(e.complete)]() mutable {
        options_.on_evaluation(std::move(average));
        FinishIfQuiet();
      };
    });
  }
  void Perform(gossip_effect::KeepBest& e) {
    ChangeState([this, e] { state_->KeepBest(e.round); });
  }

  // The next round waits while the state is written, but not for the disk.
  void Perform(gossip_effect::Save& e) {
    last_saved_ = e.round;
    const int64_t epoch = machine_.epoch();
    const bool first = epoch == options_.machine.hello.epoch();
    mixing_.Run([this, head = CheckpointHead(
                           epoch, first ? options_.graph_epoch : epoch, e.round,
                           machine_.names(), machine_.self())]() -> Closure {
      const absl::Time begin = seams_.clock->Now();
      auto file = seams_.checkpoints->Write(
          head, [this](StateVisitor& visitor) { state_->Visit(visitor); });
      return [this, head, begin, pause = seams_.clock->Now() - begin,
              file = std::move(file)]() mutable {
        Commit(head, std::move(file), begin, pause);
      };
    });
  }
  void Commit(const v1::PeerCheckpoint& head,
              absl::StatusOr<std::unique_ptr<FileReplacer>> file,
              absl::Time begin, absl::Duration pause) {
    saving_.Run([this, head, file = std::move(file), begin,
                 pause]() -> Closure {
      const absl::Status status =
          file.ok() ? seams_.checkpoints->Commit(head, **file) : file.status();
      return [this, round = head.round(), status, begin, pause] {
        if (!status.ok()) {
          Say(LogLevel::kWarning,
              absl::StrCat("cannot save a checkpoint of round ", round, ": ",
                           status.message()));
        }
        if (options_.on_saved) options_.on_saved(status.ok());
        Handle(gossip_event::Saved{round, pause, seams_.clock->Now() - begin,
                                   /*failed=*/!status.ok()});
      };
    });
  }
  void Perform(gossip_effect::Prune& e) {
    saving_.Run([this, e, epoch = machine_.epoch()]() -> Closure {
      seams_.checkpoints->Prune(epoch, e.stable, e.before);
      return [this] { FinishIfQuiet(); };
    });
  }

  void TellRound(int64_t round) {
    const absl::Time now = seams_.clock->Now();
    round_.round = std::min(round, machine_.rounds() + 1);
    round_.used_edges =
        pairs_ ? pairwise_->used_edges() : machine_.used_edges();
    round_.lost_edges =
        pairs_ ? pairwise_->lost_edges() : machine_.lost_edges();
    const double distance = state_->neighbour_distance();
    round_.neighbour_distance = std::isfinite(distance) ? distance : 0;
    round_.elapsed = now - std::exchange(round_began_, now);
    if (options_.on_round) options_.on_round(round_, *state_);
    round_ = GossipRound();
  }

  void Perform(gossip_effect::Say& e) { Say(e.level, e.text); }
  void Say(LogLevel level, absl::string_view line) {
    std::string text = Printable(line, kMostSaid);
    if (!log_budget_.Take(seams_.clock->Now(), &text)) return;
    options_.log ? options_.log(level, text) : Log(level, text);
  }
  void Perform(gossip_effect::Unreachable& e) {
    if (options_.on_unreachable) options_.on_unreachable(e);
  }
  void Perform(gossip_effect::Exit& e) {
    exit_ = std::move(e.status);
    training_.Clear();
    if (seams_.watcher != nullptr) seams_.watcher->Stop();
  }

  // ------------------------------------------------------------ time and end

  void SetTimer() {
    if (exit_) return timer_.Cancel();
    timer_.SetBy((pairs_ ? pairwise_->wake_at() : machine_.wake_at()) +
                 outage_);
  }
  void Wake() {
    gossip_event::TimerFired fired;
    for (const auto& [link, connection] : links_) {
      fired.chunks.emplace_back(link, connection->link->chunks());
    }
    Handle(std::move(fired));
  }

  void FinishIfQuiet() {
    if (!exit_ || training_.busy() || mixing_.busy() || saving_.busy() ||
        !done_)
      return;
    links_.clear();
    if (exit_->ok() && !machine_.left() && state_->omega() == 0 &&
        machine_.round() > machine_.rounds()) {
      exit_ = absl::UnavailableError(
          "the run ended before this client, which joined late, received the "
          "model from another peer");
    }
    Done done = std::exchange(done_, nullptr);
    lifetime_.End();
    std::move(done)(*exit_);
  }

  // Constant after construction.
  const GossipDriverOptions options_;
  const GossipDriverSeams seams_;

  // Of the sequence; `state_` also of the lanes.
  SharedStrings addresses_;  // by index in the epoch
  const std::unique_ptr<PeerState> state_;
  GossipMachine machine_;
  std::optional<PairwiseMachine> pairwise_;
  bool pairs_ = false;     // the pairwise machine is at work
  bool averages_ = false;  // after all rounds, as the watcher was told
  // That it has heard of last: the machine after it goes by that.
  std::optional<GossipMembership> epoch_to_average_;
  Done done_;
  std::optional<absl::Status> exit_;
  std::map<uint64_t, std::unique_ptr<Connection>> links_;
  GossipRound round_;
  absl::Time round_began_;
  int64_t last_saved_ = 0;  // It may not be in the store yet.
  bool rows_vary_ = false;
  CommonValues common_ = options_.machine.common;  // As in the latest Weigh.
  absl::Time now_ =
      absl::InfinitePast();  // The machines' time, without outages.
  absl::Duration outage_;
  bool is_leaving_ = false;
  uint64_t chunks_ = 0;  // Of all links, as of the last HasWorked.
  std::atomic<bool> has_worked_ = true;
  LogBudget log_budget_;
  WakeTimer timer_;

  Lifetime lifetime_;
  std::atomic<uint64_t> accepted_ = 0;  // the last such link

  Lane training_;
  Lane mixing_;
  Lane saving_;        // syncs and deletes checkpoints
  Sequence sequence_;  // last: goes first
};

absl::StatusOr<std::unique_ptr<GossipDriver>> GossipDriver::Create(
    GossipDriverOptions options, GossipDriverSeams seams) {
  const AlgorithmTraits traits = TraitsOf(options.algorithm);
  const Schedule& schedule = seams.plan->schedule();
  if (traits.symmetric && !schedule.symmetric()) {
    return absl::InvalidArgumentError(
        absl::StrCat(options.algorithm.kind,
                     " requires an undirected topology; set gossip.topology to "
                     "one, such as ring"));
  }
  if (traits.fixed && schedule.period() != 1) {
    return absl::InvalidArgumentError(
        absl::StrCat(options.algorithm.kind,
                     " requires a static topology, one that is the same in "
                     "every round; set gossip.topology to one, such as ring"));
  }
  if (traits.pairs && options.machine.joins) {
    return absl::InvalidArgumentError(absl::StrCat(
        options.algorithm.kind,
        " does not support peers that join after the run has started"));
  }
  const size_t peers = static_cast<size_t>(seams.plan->peers());
  const v1::PeerHello& hello = options.machine.hello;
  if (options.addresses.size() != peers ||
      options.machine.names.size() != peers || hello.index() < 0 ||
      static_cast<size_t>(hello.index()) >= peers) {
    return absl::InvalidArgumentError(absl::StrCat(
        "internal error (please report it): inconsistent peer list: own index ",
        hello.index(), ", ", options.addresses.size(), " addresses and ",
        options.machine.names.size(), " names for ", peers, " peers"));
  }
  if (traits.robust) options.machine.final_average = false;
  options.machine.model_bytes = options.start.bytes();
  options.machine.trains_first = traits.trains_first;
  options.machine.flows = traits.flows || !schedule.symmetric();
  if (traits.averages) options.machine.average_every = 1;
  options.machine.hello.set_schedule_hash(schedule.hash());
  options.machine.saves = seams.checkpoints != nullptr;
  options.machine.holds_average = HoldsAverage(options.algorithm);
  if (options.algorithm.weighs_rows) {
    using RowWeights = GossipMachineOptions::RowWeights;
    options.machine.reach = options.algorithm.reach;
    options.machine.equal_steps = options.algorithm.equal_steps;
    options.machine.weights =
        traits.averages ? RowWeights::kMean : RowWeights::kLargest;
  }
  auto state = std::make_unique<PeerState>(
      options.algorithm, std::move(options.start), hello.index(),
      static_cast<int>(peers), options.machine.joins && options.machine.flows,
      options.scratch_folder);
  if (seams.checkpoints != nullptr) {
    PARLEY_RETURN_IF_ERROR(RestoreState(*seams.checkpoints, options, *state));
  }
  return std::unique_ptr<GossipDriver>(new GossipDriver(
      std::make_unique<Impl>(std::move(options), seams, std::move(state))));
}

GossipDriver::GossipDriver(std::unique_ptr<Impl> impl)
    : impl_(std::move(impl)) {}
GossipDriver::~GossipDriver() = default;

void GossipDriver::Start(Done done) { impl_->Start(std::move(done)); }
void GossipDriver::ChangeMembership(GossipMembership membership) {
  impl_->Post(gossip_event::MembershipChanged{std::move(membership)});
}
void GossipDriver::EndAfter(int64_t round) {
  impl_->Post(gossip_event::EndsEarly{round});
}
void GossipDriver::Judge(gossip_event::Judged verdict) { impl_->Post(verdict); }
void GossipDriver::SetMinimum(gossip_event::MinimumChanged minimum) {
  impl_->Post(minimum);
}
void GossipDriver::Stop(std::string reason, bool restarts) {
  impl_->Post(gossip_event::StopRequested{std::move(reason), restarts});
}
void GossipDriver::Leave(std::string reason) {
  impl_->Post(gossip_event::LeaveRequested{std::move(reason)});
}
bool GossipDriver::HasWorked() { return impl_->HasWorked(); }
PeerLinkListener* GossipDriver::Accept(PeerOrigin origin,
                                       std::unique_ptr<PeerLink> link) {
  return impl_->Accept(std::move(origin), std::move(link));
}
const PeerState& GossipDriver::state() const { return impl_->state(); }
const GossipMachine& GossipDriver::machine() const { return impl_->machine(); }
const CommonValues& GossipDriver::common() const { return impl_->common(); }
bool GossipDriver::left() const {
  return machine().left() || (pairwise() != nullptr && pairwise()->left());
}
const PairwiseMachine* GossipDriver::pairwise() const {
  return impl_->pairwise();
}

}  // namespace parley
