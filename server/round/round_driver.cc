#include "server/round/round_driver.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/json.h"
#include "common/base/status_macros.h"
#include "common/config/goals.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/client_state.h"
#include "common/files/safetensors.h"
#include "common/report/evaluations.h"
#include "common/setup/model_notes.h"
#include "common/wire/encoding.h"
#include "common/wire/fingerprint.h"
#include "common/wire/spec.h"
#include "server/registry/registry.h"
#include "server/round/message_relay.h"
#include "server/round/round_summary.h"
#include "server/round/totals.h"

namespace parley {
namespace {

// A download that has stalled must not hold up the round for longer than this.
constexpr absl::Duration kReaderPatience = absl::Seconds(5);

bool TrainsSharedModel(const v1::RunConfig& config) {
  return WorkloadOf(config).answers == Workload::Answers::kUpdates &&
         !config.has_personal() && !HasPersonalLayers(config);
}

// Returns a watch that has seen the rounds that the store's run has committed.
MetricWatch ResumeWatch(const v1::RunConfig& config, const RunStore* store) {
  MetricWatch watch(config);
  if (!watch.needs_rounds() || store == nullptr ||
      store->committed_rounds() == 0) {
    return watch;
  }
  const absl::Status read =
      ForEachRound(store->Path(kMetricsFile),
                   [&](const RoundReport& round) { watch.Add(round); });
  if (read.ok()) return watch;
  if (config.stop().has_patience()) {
    LogWarning(
        "stop.patience counts from the start again, because the earlier "
        "evaluations cannot be read: ",
        read.message());
  }
  return MetricWatch(config);
}

}  // namespace

absl::StatusOr<std::unique_ptr<RoundDriver>> RoundDriver::Create(
    RoundDriverOptions options) {
  if (options.work == nullptr) options.work = options.control;
  RoundMachineOptions& machine = options.machine;
  PARLEY_ASSIGN_OR_RETURN(machine.token_key, NewTokenKey());
  machine.config = options.config;
  machine.run = options.config.name();
  machine.folder = options.folder;
  machine.submitted_by = options.submitted_by;
  machine.model_hash = options.model->model()->Hash();
  machine.watch = ResumeWatch(options.config, options.store.get());
  options.is_replay = !machine.script.empty();
  if (const RunStore* store = options.store.get()) {
    machine.term = store->term();
    machine.run_id = store->run_id();
    machine.first_run_id = store->first_run_id();
    machine.committed_rounds = store->committed_rounds();
    machine.finished = store->finished();
    machine.elapsed = store->elapsed();
    machine.opened = store->opened();
    machine.next_values = store->next_values();
    if (!options.is_replay) machine.parts = store->parts().parts();
  }

  std::unique_ptr<RoundDriver> driver(new RoundDriver(options));
  if (options.make_observers) {
    driver->observers_ = options.make_observers(driver->config(), driver.get());
  }
  for (const auto& observer : driver->observers_) {
    machine.preparing += observer->Preparation();
  }
  machine.observed = !machine.preparing.empty();
  driver->machine_ =
      std::make_unique<RoundMachine>(machine, options.make_program);
  PARLEY_RETURN_IF_ERROR(driver->OpenFiles());
  return driver;
}

RoundDriver::RoundDriver(RoundDriverOptions& options)
    : BasicDriver(std::move<BasicDriverOptions&>(options),
                  std::move(options.store)),
      on_round_(std::move(options.on_round)),
      prepare_(std::move(options.prepare)),
      evaluate_(std::move(options.evaluate)),
      notes_(std::move(options.notes)),
      model_(std::move(options.model)),
      sums_(std::move(options.sums)),
      relay_(std::move(options.relay)),
      down_(config().wire().down() == v1::ENCODING_UNSPECIFIED
                ? NativeEncoding(model_->spec().dtype())
                : config().wire().down()),
      transfers_(config(), folder(), down_, options.clock, sequence(), this),
      next_values_(options.machine.next_values),
      start_hash_(options.machine.model_hash),
      // A resumed run may have converged earlier.
      has_moved_(options.machine.committed_rounds > 0),
      compute_(sequence(), options.control, options.work),
      patience_timer_(options.clock, sequence()) {
  if (store() != nullptr && !ChecksIn(config())) parts_ = store()->parts();
  if (!options.upload_codecs.empty()) {
    transfers_.ExpectCoded(std::move(options.upload_codecs));
  }
}

RoundDriver::~RoundDriver() {
  BeginClose();
  if (relay_ != nullptr) relay_->Close();
  for (const auto& observer : observers_) observer->Cancel();
  compute_.Close();
  patience_timer_.Close();
  transfers_.Close();
  EndClose();
}

void RoundDriver::Bring(RunEvent event) {
  std::visit([this](auto& e) { Handle(std::move(e)); }, event);
}

void RoundDriver::Handle(RoundEvent event) {
  loop_.Run(std::move(event), *machine_, *clock(), [this]<typename E>(E& e) {
    if constexpr (std::is_constructible_v<TransferEffect, E>) {
      transfers_.Perform(e);
    } else {
      Perform(e);
    }
  });
}

void RoundDriver::OpenDownload(const v1::DownloadRequest& request,
                               DownloadReady ready, BreakOff break_off) {
  OnSequence([this, request, ready = std::move(ready),
              break_off = std::move(break_off)]() mutable {
    transfers_.OpenDownload(std::move(request), std::move(ready),
                            std::move(break_off));
  });
}

void RoundDriver::OpenUpload(const v1::TransferHeader& header,
                             UploadReady ready, BreakOff break_off) {
  OnSequence([this, header, ready = std::move(ready),
              break_off = std::move(break_off)]() mutable {
    transfers_.OpenUpload(std::move(header), std::move(ready),
                          std::move(break_off));
  });
}

void RoundDriver::OnTransferEvent(TransferEvent event) {
  const bool ended = std::holds_alternative<event::TransferEnded>(event);
  std::visit([this](auto& e) { Handle(std::move(e)); }, event);
  if (ended) AggregateOnceUnread(true);
}

SharedTensors RoundDriver::Tensors(const std::vector<std::string>& names) {
  return aggregate_.round == 0 ? model_->Tensors(names) : SharedTensors();
}

bool RoundDriver::FreeSpace() {
  if (freeing_ == 0 && model_->settles() && !pending_.empty()) SettleUpdates();
  return freeing_ > 0;
}

// Only the sites have the personal models, so they keep the best ones.
static void TellBestRound(const Observers& observers,
                          v1::ServerMessage& message) {
  int64_t round = 0;
  for (const auto& observer : observers)
    round = std::max(round, observer->ChosenRound());
  if (message.has_task()) message.mutable_task()->set_best_round(round);
  if (message.has_goodbye()) message.mutable_goodbye()->set_best_round(round);
}

void RoundDriver::Perform(effect::Send& e) {
  if (HasPersonalModels(config())) TellBestRound(observers_, e.message);
  const v1::Task& task = e.message.task();
  if (task.update_inline() && !task.payloads(0).coded() &&
      std::cmp_less_equal(BytesOf(task.payloads()),
                          config().wire().inline_bytes())) {
    PARLEY_CHECK(aggregate_.round == 0);  // nobody writes to the model
    std::vector<std::string> names;
    for (const v1::Payload& payload : task.payloads()) {
      names.push_back(payload.name());
    }
    SharedChunks& chunks = inline_chunks_[names];
    if (chunks == nullptr) {
      const auto source =
          PayloadSource::Create(PayloadViews(model_->Tensors(names), down_), 0);
      PARLEY_CHECK(source.ok());
      chunks = std::make_shared<InlineChunks>(ReadAll(**source));
    }
    e.chunks = chunks;
  }
  BasicDriver::Perform(e);
}

// ------------------------------------------------------------------ the model

void RoundDriver::RunFreeing(Closure job, Closure done) {
  ++freeing_;
  compute_.Run(std::move(job), [this, done = std::move(done)]() mutable {
    std::move(done)();
    --freeing_;
    transfers_.OnSpaceFreed();
  });
}

void RoundDriver::Perform(effect::Fold& e) {
  if (relay_ != nullptr) {
    std::shared_ptr<StagedUpdate> staged = transfers_.Take(e.update);
    const absl::string_view masked(staged->payload(0), staged->bytes());
    return RunFreeing(
        [this, masked] { relay_->AddToSum(masked); },
        [staged = std::move(staged)]() mutable { staged.reset(); });
  }
  pending_.push_back(transfers_.Take(e.update));
  compute_.RunLater([this, update = pending_.back().get(), e] {
    for (const auto& observer : observers_) {
      observer->OnUpdate(e.round, model_->View(*update));
    }
    model_->Accumulate(*update, e.scale);
  });
  if (model_->settles() && pending_.size() >= kFoldAtOnce) SettleUpdates();
}

void RoundDriver::SettleUpdates() {
  RunFreeing([this] { model_->Settle(); },
             [held = std::exchange(pending_, {})]() mutable { held.clear(); });
}

void RoundDriver::Perform(effect::Aggregate& e) {
  aggregate_ = std::move(e);
  inline_chunks_.clear();
  AggregateOnceUnread(true);
}

void RoundDriver::AggregateOnceUnread(bool patient) {
  if (aggregate_.round == 0 || aggregating_ || writes_ > 0) return;
  if (awaits_room()) return;  // a full disk holds the run here
  const bool copy = transfers_.readers() > 0;
  if (copy && !aggregate_.in_use) {
    if (patient) {
      if (patience_timer_.pending()) return;
      return patience_timer_.Set(clock()->Now() + kReaderPatience,
                                 [this] { AggregateOnceUnread(false); });
    }
    Say(LogLevel::kWarning,
        absl::StrCat(transfers_.readers(),
                     " clients are still downloading the previous model; "
                     "keeping a copy for them so that the run can continue"));
  }
  patience_timer_.Cancel();
  transfers_.ForgetReaders();
  aggregating_ = true;
  const auto hash = std::make_shared<absl::StatusOr<uint64_t>>(0);  // job's
  RunFreeing(
      [this, hash, copy, wanted = aggregate_] {
        if (copy) model_->LeaveToReaders();
        *hash =
            wanted.values.empty()
                ? model_->Aggregate(wanted.round, wanted.rules, wanted.factors)
                : model_->Assign(wanted.values, wanted.first_value);
      },
      [this, hash, held = std::exchange(pending_, {})]() mutable {
        held.clear();
        aggregate_.round = 0;
        aggregating_ = false;
        ++aggregations_;
        has_moved_ = has_moved_ || !hash->ok() ||
                     (**hash != start_hash_ && !model_->is_stuck());
        if (!model_->warning().empty() &&
            !std::exchange(warned_of_model_, true))
          unreported_.push_back(
              PublicWarning("lost_precision", "", model_->warning()));
        StopIfInterrupted(hash->status());
        Handle(event::Aggregated{hash->status(), hash->value_or(0),
                                 /*unchanged=*/!hash->ok() && model_->whole(),
                                 model_->TakeStep()});
      });
}

void RoundDriver::Perform(effect::DiscardAggregate&) {
  RunFreeing([this] { relay_ ? relay_->DiscardSum() : model_->Discard(); },
             [held = std::exchange(pending_, {})]() mutable { held.clear(); });
}

void RoundDriver::Perform(effect::SealSum& e) {
  const auto sum = std::make_shared<v1::SealedSum>(std::move(e.sum));
  const auto write = [this, sum] {
    // A run whose journal has no round would start anew, under another ID.
    if (sum->round() == 1) PARLEY_RETURN_IF_ERROR(store()->Sync());
    return sums_->Seal(*sum);
  };
  // The file follows the latest checkpoint, which replaces the sum before it.
  RunFreeing([] {},
             [this, write, held = std::exchange(pending_, {})]() mutable {
               held.clear();
               // A run with an app is never resumed.
               if (store() == nullptr || relay_ != nullptr || run_over())
                 return Handle(event::SumDone{});
               WriteFile(write, [this](const absl::Status& written) {
                 written.ok() ? Handle(event::SumDone{}) : Fail(written);
               });
             });
}

void RoundDriver::Perform(effect::OpenSum& e) {
  const auto done = std::make_shared<event::SumDone>();  // The job fills it.
  compute_.Run(
      [this, done, e = std::move(e)] {
        done->result = relay_ ? relay_->OpenSum(e) : sums_->Open(e);
      },
      [this, done] { Handle(std::move(*done)); });
}

void RoundDriver::StopIfInterrupted(const absl::Status& status) {
  if (!IsInterruption(status) || run_over()) return;
  Handle(event::StopRequested{absl::StrCat("stopped: ", status.message()),
                              v1::STOPPED,
                              /*resumes=*/absl::IsAborted(status)});
}

void RoundDriver::Perform(effect::EvaluateCentrally& e) {
  if (!evaluate_) {
    return Handle(event::CentrallyEvaluated{
        absl::FailedPreconditionError("data.test is not set")});
  }
  // Shared with the job, which fills it.
  const auto found = std::make_shared<event::CentrallyEvaluated>();
  compute_.Run(
      [this, found, round = e.round] {
        *found = evaluate_(round, *model_->model());
      },
      [this, found, round = e.round] {
        const absl::Status status = found->metrics.status();
        StopIfInterrupted(status);
        // A script stops the run after its function has raised, and the request
        // may overtake the failure.
        if (run_over() && !status.ok() && !IsInterruption(status)) {
          Fail({status.code(),
                absl::StrCat("round ", round, ": central evaluation failed: ",
                             status.message())});
        }
        Handle(std::move(*found));
      });
}

// ------------------------------------------------------------------- messages

void RoundDriver::Perform(effect::Deliver& e) {
  if (!e.reply.ok()) {
    return compute_.Run([this, e] { relay_->Deliver(e.id, e.reply.status()); },
                        [] {});
  }
  std::shared_ptr<StagedUpdate> staged = transfers_.Take(*e.reply);
  const absl::string_view reply(staged->payload(0), staged->bytes());
  RunFreeing([this, id = e.id, reply] { relay_->Deliver(id, reply); },
             [staged = std::move(staged)]() mutable { staged.reset(); });
}

void RoundDriver::Perform(effect::DeliverSum& e) {
  compute_.Run([this, e = std::move(e)] { relay_->DeliverSum(e); }, [] {});
}

void RoundDriver::Perform(effect::Presence& e) {
  compute_.Run([this, e] { relay_->Announce(e); }, [] {});
}

// ------------------------------------------------------------------ observers

void RoundDriver::Compute(Closure job, Closure done) {
  done ? compute_.Run(std::move(job), std::move(done))
       : compute_.RunLater(std::move(job));
}

void RoundDriver::Write(std::function<absl::Status()> write, OnDone done) {
  ++writes_;
  WriteFile(std::move(write),
            [this, done = std::move(done)](const absl::Status& status) {
              --writes_;
              if (done) {
                done(status);
              } else if (!status.ok()) {
                Fail(status);
              }
              AggregateOnceUnread(true);
            });
}

void RoundDriver::CallObservers(size_t first, const ObserverCall& call,
                                const OnDone& done) {
  if (first == observers_.size()) return done(absl::OkStatus());
  call(*observers_[first],
       [this, first, call, done](const absl::Status& status) {
         status.ok() ? CallObservers(first + 1, call, done) : done(status);
       });
}

void RoundDriver::OnStart() {
  if (run_over()) return;
  if (relay_ != nullptr) {
    const auto on_step = [this](absl::StatusOr<event::AppStep> step) {
      OnSequence([this, step = std::move(step)]() mutable {
        if (!step.ok()) {
          return Handle(event::StopRequested{
              std::string(step.status().message()), v1::FAILED});
        }
        unreported_.insert(unreported_.end(), step->warnings.begin(),
                           step->warnings.end());
        Handle(*std::move(step));
      });
    };
    // An app that prints faster than the log is written has to wait.
    relay_->Start(on_step, [this, pending = std::make_shared<int>()](
                               const std::string& line) {
      while (pending.use_count() > 1000) absl::SleepFor(absl::Milliseconds(1));
      OnSequence(
          [this, pending, line] { Say(LogLevel::kInfo, "app: " + line); });
    });
  }
  if (!prepare_) return PrepareObservers();
  const auto begun = std::make_shared<absl::Status>();  // The job sets it.
  compute_.Run([this, begun] { *begun = prepare_(config()); },
               [this, begun] {
                 StopIfInterrupted(*begun);
                 begun->ok() && !run_over() ? PrepareObservers()
                                            : Handle(event::Ready{*begun});
               });
}

void RoundDriver::PrepareObservers() {
  CallObservers(0, &RoundObserver::Prepare, [this](const absl::Status& status) {
    Handle(event::Ready{status});
  });
}

void RoundDriver::Perform(effect::Observe& e) {
  const auto findings = std::make_shared<v1::RoundCommitted>();
  CallObservers(
      0,
      [e, findings](RoundObserver& observer, const OnDone& done) {
        observer.Measure(e.round, e.changed, findings.get(), done);
      },
      [this, findings](const absl::Status& status) {
        Handle(event::Observed{status, std::move(*findings)});
      });
}

void RoundDriver::Perform(effect::StatusChanged& e) {
  for (const auto& observer : observers_) observer->Describe(e.status);
  BasicDriver::Perform(e);
}

// ---------------------------------------------------------------------- files

void RoundDriver::Perform(effect::Record& e) {
  if (e.record.has_round_committed()) {
    next_values_ = {e.record.round_committed().next_values().begin(),
                    e.record.round_committed().next_values().end()};
    has_trained_ = has_trained_ || aggregations_ > 1 ||
                   (aggregations_ > 0 && !config().model().has_custom()) ||
                   ReportsTraining(e.record.round_committed());
  }
  // Checkpoints would grow with each device. The journal has the parts too.
  if (!ChecksIn(config())) parts_.Take(e.record);
  Append(e.record);
  if (e.record.has_round_committed()) SyncJournal();
}

void RoundDriver::Perform(effect::ReportRound& e) {
  for (Warning& warning : std::exchange(unreported_, {}))
    e.warnings.push_back(std::move(warning));
  const RoundReport report = Summarize(e, Seconds());
  Append(report);
  if (report.epsilon) notes_[kEpsilonNote] = Json(*report.epsilon).ToString();
  for (const auto& observer : observers_) observer->OnCommit(e.round, report);
  if (on_round_) on_round_(report);
}

void RoundDriver::Perform(effect::WriteCheckpoint& e) {
  const auto done = [this, round = e.round](const absl::Status& written) {
    if (!written.ok()) return Fail(written);
    if (ChecksIn(config())) Handle(event::Checkpointed{round});
  };
  if (store() == nullptr) return done(absl::OkStatus());
  v1::Checkpoint& head = e.head;
  head.set_run(config().name());
  head.set_term(store()->term());
  head.set_round(e.round);
  *head.mutable_spec() = SpecToProto(model_->spec());
  head.mutable_next_values()->insert(next_values_.begin(), next_values_.end());
  for (const auto& [client, part] : parts_.parts()) {
    v1::PartGiven& given = *head.add_parts();
    given.set_client(client);
    given.set_part(part);
  }
  Write(
      // The job is copied, and the head of a fleet is large.
      [this, head = std::make_shared<const v1::Checkpoint>(std::move(head)),
       sections = model_->Sections()] {
        for (const auto& observer : observers_) {
          PARLEY_RETURN_IF_ERROR(observer->BeforeCheckpoint());
        }
        PARLEY_RETURN_IF_ERROR(store()->WriteCheckpoint(*head, sections));
        for (const auto& observer : observers_) observer->AfterCheckpoint();
        return absl::OkStatus();
      },
      done);
}

void RoundDriver::Perform(effect::EndRun& e) {
  if (e.state == v1::FINISHED && has_trained_ && !has_moved_ &&
      TrainsSharedModel(config())) {
    e.state = v1::FAILED;
    e.reason = kHasNotChanged;
  }
  if (WorkloadOf(config()).is_exact_analysis && e.state != v1::FINISHED)
    notes_[kUnfinishedNote] = kUnfinishedFit;
  BeginEnd(e);
  patience_timer_.Cancel();
  for (const auto& observer : observers_) observer->OnEnd();
  // After what the lanes have under way, the last checkpoint included.
  compute_.Run([] {},
               [this] {
                 WriteFile([this] { return WriteModel(); },
                           [this](const absl::Status& written) {
                             if (!written.ok()) Fail(written);
                             FinishEnd(std::move(unreported_));
                           });
               });
}

absl::Status RoundDriver::WriteModel() {
  if (store() == nullptr || relay_ != nullptr || !model_->whole()) {
    return absl::OkStatus();
  }
  return WriteSafetensors(store()->Path(kModelFile), model_->spec(),
                          *model_->model(), notes_);
}

}  // namespace parley
