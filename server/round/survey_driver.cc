#include "server/round/survey_driver.h"

#include <filesystem>
#include <utility>

#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/run_text.h"
#include "common/statistics/description_counts.h"
#include "common/wire/checksum.h"
#include "server/aggregators/masked_sum.h"
#include "server/algorithms/description.h"
#include "server/algorithms/secure/secure_program.h"
#include "server/algorithms/survey.h"
#include "server/store/sealed_sum_file.h"

namespace parley {

absl::StatusOr<std::unique_ptr<SurveyDriver>> SurveyDriver::Create(
    BasicDriverOptions options, OnSurveyed on_surveyed) {
  PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<RunStore> store,
                          RunStore::Open({.folder = options.folder,
                                          .config = options.config,
                                          .resume = options.resume}));
  RoundMachineOptions machine;
  PARLEY_ASSIGN_OR_RETURN(machine.token_key, NewTokenKey());
  machine.config = options.config;
  // These two are meant for the rounds.
  if (machine.config.has_stop()) {
    machine.config.mutable_stop()->clear_wall_seconds();
  }
  machine.config.mutable_limits()->set_max_weight(1);
  machine.run = options.config.name();
  machine.folder = options.folder;
  machine.term = store->term();
  if (DescribesOnly(options.config)) machine.finished = store->finished();
  // An earlier attempt may have left a description.
  if (options.config.has_describe() && machine.finished.empty()) {
    std::error_code ignored;
    std::filesystem::remove(store->Path(kDescriptionFile), ignored);
  }
  machine.submitted_by = options.submitted_by;
  machine.first_run_id = store->first_run_id();
  if (options.config.has_privacy()) {
    // A survey that is repeated with the same settings keeps its id and sums.
    machine.run_id = store->run_id();
    machine.model_hash = Checksum(PrintRun(options.config));
    for (v1::SealedSum& sum : ReadSealedSums(options.folder)) {
      if (sum.round() != 0 || sum.subject() != machine.model_hash) continue;
      machine.run_id = sum.run_id();
      machine.sealed.push_back(std::move(sum));
    }
  }
  std::unique_ptr<SurveyDriver> driver(new SurveyDriver(
      std::move(options), std::move(store), machine, std::move(on_surveyed)));
  PARLEY_RETURN_IF_ERROR(driver->OpenFiles());
  return driver;
}

SurveyDriver::SurveyDriver(BasicDriverOptions options,
                           std::unique_ptr<RunStore> store,
                           const RoundMachineOptions& machine,
                           OnSurveyed on_surveyed)
    : BasicDriver(std::move(options), std::move(store)),
      on_surveyed_(std::move(on_surveyed)),
      machine_(config(), machine, [this](RoundContext* context) {
        return WithSecureSums(
            WithDescription(MakeSurveyProgram(config(), context), config(),
                            context),
            context);
      }) {}

SurveyDriver::~SurveyDriver() {
  BeginClose();
  EndClose();
}

void SurveyDriver::Retire(Closure then) {
  OnSequence([this, then = std::move(then)]() mutable {
    Detach();
    std::move(then)();
  });
}

void SurveyDriver::Abort(const std::string& reason) {
  OnSequence([this, reason] {
    Bring(event::StopRequested{reason, v1::FAILED});
  });
}

void SurveyDriver::Bring(RunEvent event) {
  std::visit([this](auto& e) { Handle(std::move(e)); }, event);
}

void SurveyDriver::Handle(RoundEvent event) {
  loop_.Run(std::move(event), machine_, *clock(),
            [this](auto& e) { Perform(e); });
}

void SurveyDriver::Perform(effect::SealSum& e) {
  WriteFile(
      [this, sum = std::move(e.sum)] {
        return WriteSealedSum(folder(), sum, {}, store()->durable());
      },
      [this](const absl::Status& written) {
        written.ok() ? Handle(event::SumDone{}) : Fail(written);
      });
}

void SurveyDriver::Perform(effect::OpenSum& e) {
  const auto done = std::make_shared<event::SumDone>();  // The job fills it.
  WriteFile(
      [done, e = std::move(e)] {
        done->result = MaskedSum().Open(e.sum, e.shares);
        return absl::OkStatus();
      },
      [this, done](const absl::Status&) { Handle(std::move(*done)); });
}

void SurveyDriver::Perform(effect::HandOver& e) {
  WriteFile([this] { return store()->Sync(); },
            [this, e = std::move(e)](const absl::Status& synced) {
              if (!synced.ok()) return Fail(synced);
              if (run_over()) return;
              store()->Unlock();
              on_surveyed_(e);
            });
}

}  // namespace parley
