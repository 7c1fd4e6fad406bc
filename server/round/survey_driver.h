// Drives the survey that precedes a federated or gossip run on the clients' own
// data.
#ifndef PARLEY_SERVER_ROUND_SURVEY_DRIVER_H_
#define PARLEY_SERVER_ROUND_SURVEY_DRIVER_H_

#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "server/round/sum_store.h"
#include "server/round/survey_machine.h"
#include "server/run/basic_driver.h"
#include "server/run/step_loop.h"

namespace parley {

// Once the survey is complete, the driver unlocks the run's folder and calls
// `on_surveyed` on its sequence. It keeps serving its sessions until the host
// has made the run's own driver and calls Retire, or calls Abort. Thread-safe.
class SurveyDriver final : public BasicDriver {
 public:
  using OnSurveyed = std::function<void(effect::HandOver)>;

  // The parts of a survey, which server/assembly chooses.
  struct Parts {
    std::unique_ptr<RunStore> store;
    // The driver adds what follows from its options and from the store.
    RoundMachineOptions machine;
    // It gets the driver's configuration, which lives as long as the driver.
    std::function<std::unique_ptr<RoundProgram>(const v1::RunConfig&,
                                                RoundContext*)>
        make_program;
    std::unique_ptr<SumStore> sums;
  };

  // Opens the run's files. Returns the errors of the file system.
  static absl::StatusOr<std::unique_ptr<SurveyDriver>> Create(
      BasicDriverOptions options, Parts parts, OnSurveyed on_surveyed);
  ~SurveyDriver() override;

  // Stops using the sessions without closing them, and then calls `then`.
  void Retire(Closure then);
  // Ends the run as failed.
  void Abort(const std::string& reason);

 private:
  SurveyDriver(BasicDriverOptions options, Parts parts, OnSurveyed on_surveyed);

  void Bring(RunEvent event) override;
  void OnStart() override { Handle(event::Ready{}); }
  void Handle(RoundEvent event);
  using BasicDriver::Perform;
  void Perform(effect::Record& e) { Append(e.record); }
  void Perform(effect::HandOver& e);
  void Perform(effect::SealSum& e);
  void Perform(effect::OpenSum& e);
  void Perform(effect::WriteResult& e) {
    WriteResult(e.file, std::move(e.contents));
  }
  // A survey has no model, and so none of the other effects.
  template <typename Effect>
  void Perform(Effect&) {
    PARLEY_CHECK(false);
  }

  const OnSurveyed on_surveyed_;
  const std::unique_ptr<SumStore> sums_;
  SurveyMachine machine_;
  StepLoop<RoundEvent> loop_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_SURVEY_DRIVER_H_
