#include "server/round/survey_driver.h"

#include <utility>

#include "common/base/status_macros.h"
#include "server/registry/registry.h"
#include "server/round/round_program.h"

namespace parley {

absl::StatusOr<std::unique_ptr<SurveyDriver>> SurveyDriver::Create(
    BasicDriverOptions options, Parts parts, OnSurveyed on_surveyed) {
  RoundMachineOptions& machine = parts.machine;
  PARLEY_ASSIGN_OR_RETURN(machine.token_key, NewTokenKey());
  machine.config = options.config;
  // These two are meant for the rounds.
  if (machine.config.has_stop()) {
    machine.config.mutable_stop()->clear_wall_seconds();
  }
  machine.config.mutable_limits()->set_max_weight(1);
  machine.run = options.config.name();
  machine.folder = options.folder;
  machine.submitted_by = options.submitted_by;
  machine.term = parts.store->term();
  machine.first_run_id = parts.store->first_run_id();
  std::unique_ptr<SurveyDriver> driver(new SurveyDriver(
      std::move(options), std::move(parts), std::move(on_surveyed)));
  PARLEY_RETURN_IF_ERROR(driver->OpenFiles());
  return driver;
}

SurveyDriver::SurveyDriver(BasicDriverOptions options, Parts parts,
                           OnSurveyed on_surveyed)
    : BasicDriver(std::move(options), std::move(parts.store)),
      on_surveyed_(std::move(on_surveyed)),
      sums_(std::move(parts.sums)),
      machine_(config(), parts.machine, [&](RoundContext* context) {
        return parts.make_program(config(), context);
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
  WriteFile([this, sum = std::move(e.sum)] { return sums_->Seal(sum); },
            [this](const absl::Status& written) {
              written.ok() ? Handle(event::SumDone{}) : Fail(written);
            });
}

void SurveyDriver::Perform(effect::OpenSum& e) {
  const auto done = std::make_shared<event::SumDone>();  // The job fills it.
  WriteFile(
      [this, done, e = std::move(e)] {
        done->result = sums_->Open(e);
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
