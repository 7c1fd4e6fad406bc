#include "server/round/survey_driver.h"

#include <utility>

#include "common/base/status_macros.h"
#include "server/programs/survey.h"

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
  machine.config.mutable_stop()->clear_wall_seconds();
  machine.config.mutable_limits()->set_max_weight(1);
  machine.run = options.config.name();
  machine.term = store->term();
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
        return MakeSurveyProgram(config(), context);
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
