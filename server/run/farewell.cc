#include "server/run/farewell.h"

#include "common/config/run_queries.h"
#include "common/features/client_state.h"

namespace parley {
namespace {

const char* ReasonForSites(v1::RunState state, bool resumes) {
  if (state == v1::FINISHED) return "the run has finished";
  if (state == v1::FAILED) {
    return "the run has failed, for a reason that is in the coordinator's log";
  }
  return resumes ? "the coordinator has stopped, and the run can be resumed"
                 : "the run was stopped";
}

}  // namespace

v1::Goodbye FarewellOf(v1::RunState state, v1::Cause::Code cause,
                       bool resumes) {
  v1::Goodbye goodbye;
  goodbye.set_reason(ReasonForSites(state, resumes));
  goodbye.set_run_over(state == v1::FINISHED);
  if (cause == v1::Cause::DIVERGED) {
    if (state == v1::FAILED)
      goodbye.set_reason("the run has failed, because training has diverged");
    if (state != v1::FINISHED) goodbye.set_final_model(v1::Goodbye::WITHHELD);
  }
  if (resumes && state == v1::STOPPED) {
    goodbye.set_retry(true);
    goodbye.set_retry_for_ms(absl::ToInt64Milliseconds(kResumeWithin));
  }
  return goodbye;
}

std::optional<v1::FinishedFleet> FinishedFleetOf(const v1::RunConfig& config) {
  if (!ChecksIn(config) || config.checkpoints().withhold_final_model() ||
      HasPersonalLayers(config)) {
    return std::nullopt;
  }
  v1::FinishedFleet fleet;
  fleet.set_personal(HasPersonalModels(config));
  return fleet;
}

v1::ServerMessage OfferFinalModel(const std::string& run,
                                  const v1::FinishedFleet& fleet,
                                  absl::Duration age) {
  v1::ServerMessage message;
  message.set_run(run);
  v1::Notice& notice = *message.mutable_notice();
  notice.set_text("run " + run + " has finished");
  *notice.mutable_finished_fleet() = fleet;
  notice.mutable_finished_fleet()->set_age_ms(absl::ToInt64Milliseconds(age));
  return message;
}

}  // namespace parley
