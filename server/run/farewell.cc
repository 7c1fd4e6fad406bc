#include "server/run/farewell.h"

#include "absl/strings/match.h"
#include "common/config/run_queries.h"
#include "common/features/client_state.h"

namespace parley {
namespace {

// A reason quotes what a site has reported only after a colon or semicolon.
std::string ReasonForSites(v1::RunState state, const std::string& reason) {
  // This form names a signal, or what the coordinator's script was told.
  const size_t from = absl::StartsWith(reason, "stopped:") ? 8 : 0;
  const size_t details = reason.find_first_of(":;", from);
  return state == v1::FAILED && details != reason.npos
             ? kFailureForSites
             : reason.substr(0, details);
}

}  // namespace

v1::Goodbye FarewellOf(v1::RunState state, const std::string& reason,
                       bool resumes) {
  v1::Goodbye goodbye;
  goodbye.set_reason(ReasonForSites(state, reason));
  goodbye.set_run_over(state == v1::FINISHED);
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
