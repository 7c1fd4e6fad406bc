// Preserves the original defaults when a newer release resumes a run.
#ifndef PARLEY_COMMON_SETUP_EARLIER_DEFAULTS_H_
#define PARLEY_COMMON_SETUP_EARLIER_DEFAULTS_H_

#include "parley/v1/run.pb.h"

namespace parley {

// The run was started from the run file `written`, which became `filled` with
// defaults. *config is the current run file `now` with defaults. Restores the
// original value of each field that neither run file sets, except StateFacts'.
void KeepDefaults(const v1::RunConfig& written, const v1::RunConfig& filled,
                  const v1::RunConfig& now, v1::RunConfig* config);

// Like KeepDefaults, for a run of Parley 0.1, which did not save `written`.
// Restores each default that has changed since that release.
void KeepDefaultsOf01(const v1::RunConfig& now, v1::RunConfig* config);

// If `filled` predates data.by_name, keeps the run's positional columns and
// numbered classes in *config. Otherwise does nothing.
void KeepNumbers(const v1::RunConfig& filled, const v1::RunConfig& now,
                 v1::RunConfig* config);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_EARLIER_DEFAULTS_H_
