// Redacts the errors that a client reports to its coordinator.
#ifndef PARLEY_CLIENT_SESSION_DISCRETION_H_
#define PARLEY_CLIENT_SESSION_DISCRETION_H_

#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns `reason`, cut to 2000 bytes, with all single-quoted text replaced by
// '...'. Errors quote data values that way, and those must not leave the site.
// Absolute paths lose their folders.
std::string WithoutValues(absl::string_view reason);

// Returns the text of `error`, unless the run has privacy.dp and the text may
// depend on the client's data (see failure_marks.h). Then it is a fixed text.
absl::string_view ReasonToReport(const v1::RunConfig& config,
                                 const absl::Status& error);

// Returns the cause of `error` if its text may be reported, and OTHER if not.
v1::Cause CauseToReport(const v1::RunConfig& config, const absl::Status& error);

// Returns whether a task's progress may be reported. If a run protects whole
// clients, their trainers may be any code, and their speed is private.
bool ReportsProgress(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_DISCRETION_H_
