#include "server/run/farewell.h"

#include "absl/strings/match.h"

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

}  // namespace parley
