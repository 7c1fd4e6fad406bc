// Gives a stored run the settings with which it began, whichever release began
// it, so that it resumes to the same bits. Nothing changes on disk.
#ifndef PARLEY_COMMON_SETUP_STORED_RUN_H_
#define PARLEY_COMMON_SETUP_STORED_RUN_H_

#include <string>

#include "absl/status/statusor.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns the configuration with which the run that has begun in `folder`
// continues. `now` is the run file that is given now, and `config` is that file
// with today's defaults. Fields that neither `now` nor the original run file
// sets get the values that they had when the run began. Returns InvalidArgument
// if the result is invalid.
//
// Every kind of run resumes through this function. Whoever changes what an
// unset field means states its old meaning in stored_run.cc.
absl::StatusOr<v1::RunConfig> UpgradeStoredRun(const std::string& folder,
                                               const v1::RunConfig& now,
                                               v1::RunConfig config);

// The steps below are public for their tests.

// The run was started from the run file `written`, which became `filled` with
// defaults. *config is the current run file `now` with defaults. Restores the
// original value of each field that neither run file sets, except StateFacts'.
void KeepDefaults(const v1::RunConfig& written, const v1::RunConfig& filled,
                  const v1::RunConfig& now, v1::RunConfig* config);

// Like KeepDefaults, for a run of Parley 0.1, which did not save `written`.
// Restores each default that has changed since that release.
void KeepDefaultsOf01(const v1::RunConfig& now, v1::RunConfig* config);

// Unsets what a new run gets by default, but the stored run began without.
// `stored` has the defaults of its release, and `now` is the given run file.
void DropNewDefaults(const v1::RunConfig& stored, const v1::RunConfig& now,
                     v1::RunConfig* config);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_STORED_RUN_H_
