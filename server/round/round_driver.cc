#include "server/round/round_driver.h"

#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/json.h"
#include "common/base/status_macros.h"
#include "common/config/goals.h"
#include "common/config/run_text.h"
#include "common/features/aggregation_traits.h"
#include "common/features/compression.h"
#include "common/features/personal.h"
#include "common/features/pooled_answer.h"
#include "common/files/safetensors.h"
#include "common/report/evaluations.h"
#include "common/setup/model_notes.h"
#include "common/wire/encoding.h"
#include "common/wire/spec.h"
#include "server/algorithms/programs.h"
#include "server/registry/registry.h"
#include "server/round/personal_start.h"
#include "server/round/round_summary.h"
#include "server/selection/selection.h"
#include "server/store/sealed_sum_file.h"

namespace parley {
namespace {

// A download that has stalled must not hold up the round for longer than this.
constexpr absl::Duration kReaderPatience = absl::Seconds(5);

// Of a model's file. A run that Parley 0.1 has begun, which did not keep the
// run file as it was written, ends with the file that it would have had there.
FileNotes NotesFor(const v1::RunConfig& config, const std::string& folder) {
  const auto exists = [&folder](const char* file) {
    std::error_code error;
    return std::filesystem::exists(absl::StrCat(folder, "/", file), error);
  };
  FileNotes notes = ModelNotes(config);
  if (exists(kRunFile) && !exists(kWrittenFile)) notes.erase(kModelNote);
  return notes;
}

// Returns a watch that has seen the rounds that the store's run has committed.
MetricWatch ResumeWatch(const v1::RunConfig& config, const RunStore* store) {
  MetricWatch watch(config);
  if (!watch.active() || store == nullptr || store->committed_rounds() == 0) {
    return watch;
  }
  const absl::Status read =
      ForEachRound(store->Path(kMetricsFile), [&](const RoundReport& round) {
        watch.Add(round.round,
                  NumbersOf(EvaluatesCentrally(config) ? round.test_set
                                                       : round.held_out));
      });
  if (read.ok()) return watch;
  if (config.stop().has_patience()) {
    LogWarning(
        "stop.patience counts from the start again, because the earlier "
        "evaluations cannot be read: ",
        read.message());
  }
  return MetricWatch(config);
}

// Refuses a run in which no round could complete for lack of staging space.
absl::Status CheckStagingSpace(const RoundDriverOptions& options,
                               const ModelStore& store) {
  const v1::RunConfig& config = options.config;
  if (config.evaluation().only() || config.local().has_newton() ||
      !options.script.empty()) {
    return absl::OkStatus();
  }
  // A compressed update is decoded in its staging space.
  const v1::Encoding up = config.wire().up() == v1::ENCODING_UNSPECIFIED
                              ? NativeEncoding(store.spec().dtype())
                              : config.wire().up();
  const uint64_t bytes = TraitsOf(config.aggregation()).payloads *
                         store.spec().elements() * EncodedSize(up);
  const v1::Cohort& cohort = config.cohort();
  int32_t kept = 1;
  if (!store.settles()) {
    kept = ShareOf(cohort.quorum(), SizeCohort(cohort, cohort.min()).needed);
    if (cohort.has_min_to_continue()) {
      kept = std::min(kept, cohort.min_to_continue());
    }
  }
  const v1::Limits& limits = config.limits();
  const uint64_t capacity = RegionPool::Capacity(
      {static_cast<uint64_t>(limits.staging_bytes()),
       static_cast<uint64_t>(limits.staging_disk_bytes()), options.folder},
      bytes);
  if (std::cmp_greater_equal(capacity, kept)) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "the coordinator must buffer ", kept, kept == 1 ? " update" : " updates",
      " of ", bytes, " bytes, but limits.staging_bytes (",
      limits.staging_bytes(), ") and limits.staging_disk_bytes (",
      limits.staging_disk_bytes(), ") have space for ", capacity,
      "; raise limits.staging_disk_bytes to at least ",
      kept * RegionPool::RegionSize(bytes + 64)));
}

}  // namespace

absl::StatusOr<std::unique_ptr<RoundDriver>> RoundDriver::Create(
    RoundDriverOptions options) {
  if (options.config.has_gossip()) {
    return absl::InvalidArgumentError(
        "internal error (a bug in Parley): a gossip run was started as a "
        "federated run");
  }
  const bool script_aggregates =
      ScriptAggregates(options.config, options.strategies);
  // A replay evaluates nothing.
  const bool needs_script =
      script_aggregates ||
      (options.config.evaluation().custom() && options.script.empty());
  if (needs_script && options.bridge == nullptr) {
    PARLEY_RETURN_IF_ERROR(
        CheckNeedsNoScript(options.config, options.strategies));
  }
  if (options.work == nullptr) options.work = options.control;
  std::unique_ptr<RunStore> store;
  std::unique_ptr<CheckpointReader> checkpoint;
  if (!options.folder.empty()) {
    PARLEY_ASSIGN_OR_RETURN(store,
                            RunStore::Open({.folder = options.folder,
                                            .config = options.config,
                                            .resume = options.resume,
                                            .durable = options.durable}));
    checkpoint = store->TakeCheckpoint();
  }
  const bool measures =  // a replay compares models alone
      options.config.diagnostics().has_direction_gap() &&
      options.script.empty();
  PARLEY_ASSIGN_OR_RETURN(
      RunModel model,
      MakeRunModel(options.config, checkpoint == nullptr || measures,
                   options.parallel));
  ParameterVector start = measures ? model.start.Clone() : ParameterVector();
  std::unique_ptr<ScriptFunctions> script;
  if (needs_script) {
    PARLEY_ASSIGN_OR_RETURN(
        script, ScriptFunctions::Create(options.bridge, model.shared,
                                        options.parallel));
  }
  PARLEY_ASSIGN_OR_RETURN(
      auto model_store,
      ModelStore::Create(options.config.aggregation(), options.strategies,
                         model.shared, std::move(model.start), options.parallel,
                         SharedBuffersOf(options.config, model.spec),
                         script_aggregates ? script.get() : nullptr));
  PARLEY_RETURN_IF_ERROR(CheckStagingSpace(options, *model_store));
  for (const std::string& name : StateTensorsOf(options.config)) {
    model_store->AddState(name);
  }
  if (options.config.privacy().has_dp()) model_store->ExpectNoise();
  if (auto codec = DownloadCodec(options.config, model.shared)) {
    model_store->CodeSteps(*std::move(codec));
  }
  RoundMachineOptions machine;
  MaskedSum* masked = nullptr;
  if (options.config.privacy().has_secure_sum()) {
    masked = model_store->ExpectMasked(SumLayoutOf(options.config, model.spec));
  }
  if (checkpoint != nullptr) {
    PARLEY_RETURN_IF_ERROR(model_store->Restore(*checkpoint));
    machine.checkpoint = checkpoint->head();
  }
  PARLEY_ASSIGN_OR_RETURN(machine.token_key, NewTokenKey());
  PARLEY_ASSIGN_OR_RETURN(machine.model_features,
                          ModelFileFeatures(options.config));
  PARLEY_ASSIGN_OR_RETURN(machine.start_file,
                          KeepPersonalStart(options.config, model.spec,
                                            options.folder, options.resume));
  machine.config = options.config;
  machine.run = options.config.name();
  machine.folder = options.folder;
  machine.spec = model.spec;
  machine.model_hash = model_store->model()->Hash();
  if (store != nullptr) {
    machine.term = store->term();
    machine.run_id = store->run_id();
    machine.first_run_id = store->first_run_id();
    machine.committed_rounds = store->committed_rounds();
    machine.finished = store->finished();
    machine.elapsed = store->elapsed();
    machine.opened = store->opened();
    machine.next_values = store->next_values();
    if (options.script.empty()) machine.parts = store->parts().parts();
    if (masked != nullptr) machine.sealed = ReadSealedSums(options.folder);
    std::erase_if(machine.sealed, [&machine](const v1::SealedSum& sum) {
      return sum.run_id() != machine.run_id;
    });
  }
  machine.submitted_by = options.submitted_by;
  FileNotes notes = NotesFor(options.config, options.folder);
  machine.watch = ResumeWatch(options.config, store.get());
  machine.script = options.script;
  options.is_replay = !options.script.empty();
  machine.linger = options.linger;
  machine.started = options.started;
  Executor* const parallel = options.parallel;

  std::unique_ptr<RoundDriver> driver(
      new RoundDriver(std::move(options), std::move(model),
                      std::move(model_store), std::move(store)));
  driver->masked_ = masked;
  driver->script_ = std::move(script);
  driver->notes_ = std::move(notes);
  driver->next_values_ = machine.next_values;
  if (driver->store() != nullptr) driver->parts_ = driver->store()->parts();
  if (machine.script.empty()) {
    driver->observers_ =
        MakeObservers({driver->config(), driver->spec(), driver->folder(),
                       driver->notes_, machine.committed_rounds,
                       machine.next_values, std::move(start), parallel},
                      driver.get());
  }
  for (const auto& observer : driver->observers_) {
    machine.preparing += observer->Preparation();
  }
  machine.observed = !machine.preparing.empty();
  driver->machine_ = std::make_unique<RoundMachine>(machine, MakeProgram);
  PARLEY_RETURN_IF_ERROR(driver->OpenFiles());
  return driver;
}

RoundDriver::RoundDriver(RoundDriverOptions options, RunModel model,
                         std::unique_ptr<ModelStore> model_store,
                         std::unique_ptr<RunStore> store)
    : BasicDriver(std::move<BasicDriverOptions&>(options), std::move(store)),
      on_round_(std::move(options.on_round)),
      evaluator_(std::move(model.evaluator)),
      model_(std::move(model_store)),
      down_(config().wire().down() == v1::ENCODING_UNSPECIFIED
                ? NativeEncoding(model_->spec().dtype())
                : config().wire().down()),
      transfers_(config(), folder(), down_, options.clock, sequence(), this),
      compute_(sequence(), options.control, options.work),
      patience_timer_(options.clock, sequence()) {
  if (auto codec = UploadCodec(config(), model_->spec())) {
    transfers_.ExpectCoded(*std::move(codec));
  }
}

RoundDriver::~RoundDriver() {
  BeginClose();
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

void RoundDriver::Perform(effect::Send& e) {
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
                : model_->Assign(wanted.values);
      },
      [this, hash, held = std::exchange(pending_, {})]() mutable {
        held.clear();
        aggregate_.round = 0;
        aggregating_ = false;
        StopWithScript(hash->status());
        Handle(event::Aggregated{hash->status(), hash->value_or(0),
                                 /*unchanged=*/!hash->ok() && model_->whole(),
                                 model_->TakeStep()});
      });
}

void RoundDriver::Perform(effect::DiscardAggregate&) {
  RunFreeing([this] { model_->Discard(); },
             [held = std::exchange(pending_, {})]() mutable { held.clear(); });
}

void RoundDriver::Perform(effect::SealSum& e) {
  const auto sum = std::make_shared<v1::SealedSum>(std::move(e.sum));
  const auto write = [this, sum] {
    // A run whose journal has no round would start anew, under another ID.
    if (sum->round() == 1) PARLEY_RETURN_IF_ERROR(store()->Sync());
    return WriteSealedSum(folder(), *sum,
                          masked_->payloads(sum->payloads_size()),
                          store()->durable());
  };
  // The file follows the latest checkpoint, which replaces the sum before it.
  RunFreeing([] {},
             [this, write, held = std::exchange(pending_, {})]() mutable {
               held.clear();
               if (store() == nullptr || run_over())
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
        absl::Status read;
        if (e.stored && !e.sum.payloads().empty()) {
          const auto file = FileReader::Open(SealedSumPath(folder(), e.sum));
          const auto payloads = masked_->payloads(e.sum.payloads_size());
          read = file.ok() ? ReadSealedSum(**file, payloads).status()
                           : file.status();
        }
        done->result = read.ok() ? masked_->Open(e.sum, e.shares)
                                 : absl::NotFoundError(read.message());
      },
      [this, done] { Handle(std::move(*done)); });
}

void RoundDriver::StopWithScript(const absl::Status& status) {
  if (!IsInterruption(status) || run_over()) return;
  Handle(event::StopRequested{absl::StrCat("stopped: ", status.message()),
                              v1::STOPPED,
                              /*resumes=*/absl::IsAborted(status)});
}

void RoundDriver::Perform(effect::EvaluateCentrally& e) {
  if (evaluator_ == nullptr && !config().evaluation().custom()) {
    return Handle(event::CentrallyEvaluated{
        absl::FailedPreconditionError("data.test is not set")});
  }
  // Shared with the job, which fills it.
  const auto found = std::make_shared<event::CentrallyEvaluated>();
  compute_.Run(
      [this, found, round = e.round] {
        if (evaluator_ == nullptr) {
          found->metrics = script_->Evaluate(round, *model_->model());
          return;
        }
        found->metrics = evaluator_->Evaluate(*model_->model());
        found->confusion = evaluator_->confusion();
      },
      [this, found, round = e.round] {
        const absl::Status status = found->metrics.status();
        StopWithScript(status);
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
  if (script_ == nullptr) return PrepareObservers();
  const auto begun = std::make_shared<absl::Status>();  // The job sets it.
  compute_.Run([this, begun] { *begun = script_->Begin(config()); },
               [this, begun] {
                 StopWithScript(*begun);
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
  }
  parts_.Take(e.record);
  Append(e.record);
  if (e.record.has_round_committed()) SyncJournal();
}

void RoundDriver::Perform(effect::ReportRound& e) {
  const RoundReport report = Summarize(e, Seconds());
  Append(report);
  if (report.epsilon) notes_[kEpsilonNote] = Json(*report.epsilon).ToString();
  for (const auto& observer : observers_) observer->OnCommit(e.round, report);
  if (on_round_) on_round_(report);
}

void RoundDriver::Perform(effect::WriteCheckpoint& e) {
  if (store() == nullptr) return;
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
      [this, head = std::move(head), sections = model_->Sections()] {
        for (const auto& observer : observers_) {
          PARLEY_RETURN_IF_ERROR(observer->BeforeCheckpoint());
        }
        PARLEY_RETURN_IF_ERROR(store()->WriteCheckpoint(head, sections));
        for (const auto& observer : observers_) observer->AfterCheckpoint();
        return absl::OkStatus();
      },
      nullptr);
}

void RoundDriver::Perform(effect::EndRun& e) {
  BeginEnd(e);
  patience_timer_.Cancel();
  for (const auto& observer : observers_) observer->OnEnd();
  // After what the lanes have under way, the last checkpoint included.
  compute_.Run([] {},
               [this] {
                 WriteFile([this] { return WriteModel(); },
                           [this](const absl::Status& written) {
                             if (!written.ok()) Fail(written);
                             FinishEnd();
                           });
               });
}

absl::Status RoundDriver::WriteModel() {
  if (store() == nullptr || !model_->whole()) return absl::OkStatus();
  return WriteSafetensors(store()->Path(kModelFile), model_->spec(),
                          *model_->model(), notes_);
}

}  // namespace parley
