#include "server/round/round_driver.h"

#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/model_notes.h"
#include "common/config/run_text.h"
#include "common/files/safetensors.h"
#include "server/registry/registry.h"

namespace parley {
namespace {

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

}  // namespace

absl::StatusOr<std::unique_ptr<RoundDriver>> RoundDriver::Create(
    RoundDriverOptions options) {
  if (options.config.has_gossip()) {
    return absl::InvalidArgumentError(
        "this run is gossip between peers: no coordinator runs its rounds");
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
  std::unique_ptr<DirectionMeter> meter;
  if (measures) {
    meter = std::make_unique<DirectionMeter>(DirectionMeterOptions{
        .config = options.config,
        .start = model.start.Clone(),
        .folder = options.folder,
        .committed_rounds = store == nullptr ? 0 : store->committed_rounds(),
        .parallel = options.parallel});
  }
  PARLEY_ASSIGN_OR_RETURN(
      auto model_store,
      ModelStore::Create(options.config.aggregation(), options.strategies,
                         model.shared, std::move(model.start), options.parallel,
                         BuffersOf(options.config, model.shared.elements())));
  if (checkpoint != nullptr) {
    PARLEY_RETURN_IF_ERROR(model_store->Restore(*checkpoint));
  }
  RoundMachineOptions machine;
  PARLEY_ASSIGN_OR_RETURN(machine.token_key, NewTokenKey());
  PARLEY_ASSIGN_OR_RETURN(machine.model_features,
                          ModelFileFeatures(options.config));
  machine.config = options.config;
  machine.run = options.config.name();
  machine.spec = model.spec;
  machine.model_hash = model_store->model()->Hash();
  if (store != nullptr) {
    machine.term = store->term();
    machine.run_id = store->run_id();
    machine.committed_rounds = store->committed_rounds();
    machine.finished = store->finished();
    machine.elapsed = store->elapsed();
    machine.opened = store->opened();
    machine.next_values = store->next_values();
    if (options.script.empty()) machine.parts = store->parts().parts();
  }
  FileNotes notes = NotesFor(options.config, options.folder);
  std::unique_ptr<BestModel> best;
  if (store != nullptr && options.script.empty() &&
      KeepsBest(options.config, model_store->spec())) {
    best =
        std::make_unique<BestModel>(options.folder, store->committed_rounds(),
                                    notes, BestBy(options.config));
  }
  machine.script = options.script;
  machine.linger = options.linger;

  std::unique_ptr<RoundDriver> driver(new RoundDriver(
      std::move(options), std::move(model), std::move(model_store),
      std::move(store), std::move(meter)));
  driver->best_ = std::move(best);
  driver->notes_ = std::move(notes);
  driver->next_values_ = machine.next_values;
  if (driver->store() != nullptr) driver->parts_ = driver->store()->parts();
  driver->machine_ = std::make_unique<RoundMachine>(std::move(machine));
  PARLEY_RETURN_IF_ERROR(driver->OpenFiles());
  return driver;
}

RoundDriver::RoundDriver(RoundDriverOptions options, RunModel model,
                         std::unique_ptr<ModelStore> model_store,
                         std::unique_ptr<RunStore> store,
                         std::unique_ptr<DirectionMeter> meter)
    : BasicDriver({.config = std::move(options.config),
                   .folder = std::move(options.folder),
                   .submitted_by = std::move(options.submitted_by),
                   .clock = options.clock,
                   .control = options.control,
                   .work = options.work,
                   .say = std::move(options.say),
                   .on_over = std::move(options.on_over),
                   .on_end = std::move(options.on_end),
                   .on_dismissed = std::move(options.on_dismissed)},
                  std::move(store)),
      on_round_(std::move(options.on_round)),
      evaluator_(std::move(model.evaluator)),
      meter_(std::move(meter)),
      model_(std::move(model_store)),
      stall_time_(kStallLeases *
                  absl::Seconds(config().limits().lease_seconds())),
      regions_({.memory_bytes =
                    static_cast<uint64_t>(config().limits().staging_bytes()),
                .disk_bytes = static_cast<uint64_t>(
                    config().limits().staging_disk_bytes()),
                .folder = folder()}),
      staging_(&regions_),
      compute_(sequence(), options.control, options.work),
      patience_timer_(options.clock, sequence()),
      stall_timer_(options.clock, sequence()) {}

RoundDriver::~RoundDriver() {
  BeginClose();
  if (meter_ != nullptr) meter_->Cancel();
  compute_.Close();
  patience_timer_.Close();
  stall_timer_.Close();
  EndClose();
}

void RoundDriver::Bring(RunEvent event) {
  std::visit([this](auto& e) { Handle(std::move(e)); }, event);
}

void RoundDriver::Handle(RoundEvent event) {
  loop_.Run(std::move(event), [this](RoundEvent event) {
    std::vector<RoundEffect> effects =
        machine_->Step(std::move(event), clock()->Now());
    MarkSendsAhead(effects);
    for (RoundEffect& effect : effects) {
      std::visit([this](auto& e) { Perform(e); }, effect);
    }
  });
}

// The status names the last round that is over.
int64_t RoundDriver::RoundsOver(const v1::RunStatus& status) const {
  return status.round() - 1;  // that one is under way
}

void RoundDriver::OpenDownload(const v1::DownloadRequest& request,
                               DownloadReady ready, BreakOff break_off) {
  OnSequence([this, request, ready = std::move(ready),
              break_off = std::move(break_off)]() mutable {
    const TransferId id = ++last_transfer_;
    asked_[id] = {std::move(ready), nullptr, std::move(break_off)};
    Handle(event::DownloadRequested{id, std::move(request)});
  });
}

void RoundDriver::OpenUpload(const v1::TransferHeader& header,
                             UploadReady ready, BreakOff break_off) {
  OnSequence([this, header, ready = std::move(ready),
              break_off = std::move(break_off)]() mutable {
    const TransferId id = ++last_transfer_;
    asked_[id] = {nullptr, std::move(ready), std::move(break_off)};
    Handle(event::UploadRequested{id, std::move(header)});
  });
}

void RoundDriver::Perform(effect::EndRun& e) {
  BeginEnd(e);
  patience_timer_.Cancel();
  stall_timer_.Cancel();
  if (meter_ != nullptr) meter_->Cancel();
  if (best_ != nullptr && best_->best().round > 0) {
    effect::Say say{LogLevel::kInfo,
                    absl::StrCat("the best model is that of ",
                                 ToText(best_->best()), ", in ", kBestFile)};
    Perform(say);
  }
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
