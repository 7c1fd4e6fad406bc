#include "server/run/farewell.h"

namespace parley {

v1::Goodbye FarewellOf(v1::RunState state, const std::string& reason,
                       bool resumes) {
  v1::Goodbye goodbye;
  goodbye.set_reason(reason);
  goodbye.set_run_over(state == v1::FINISHED);
  if (resumes && state == v1::STOPPED) {
    goodbye.set_retry(true);
    goodbye.set_retry_for_ms(absl::ToInt64Milliseconds(kResumeWithin));
  }
  return goodbye;
}

}  // namespace parley
