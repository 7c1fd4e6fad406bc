// The file in which a site finds its personal model.
#ifndef PARLEY_CLIENT_SESSION_PERSONAL_MODEL_FILE_H_
#define PARLEY_CLIENT_SESSION_PERSONAL_MODEL_FILE_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"

namespace parley {

// The file has the site's latest model while the run lasts. If the run's result
// is its best round, the site's model as of that round is kept beside it, and
// replaces it at the end. The files' notes are the only state, so this also
// holds for a client that restarts during the run.

// The note of a personal model that names its run.
inline constexpr char kPersonalRunNote[] = "parley_run";

// Returns the path of the site's personal model of `run` if the model of its
// best round is still kept beside it, and otherwise an empty string.
std::string FindUnsettledPersonalModel(const std::string& state_folder,
                                       const std::string& run);

// Call it before a task, with the run's best round so far.
absl::Status KeepBestPersonalModel(const std::string& path, int64_t best_round);

// Call it after the last task of a run that has finished.
absl::Status RestoreBestPersonalModel(const std::string& path,
                                      int64_t best_round);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_PERSONAL_MODEL_FILE_H_
