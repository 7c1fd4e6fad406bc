// The tables and reports in a site's folder `results`.
#ifndef PARLEY_CLIENT_SESSION_SITE_RESULTS_H_
#define PARLEY_CLIENT_SESSION_SITE_RESULTS_H_

#include <istream>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "parley/v1/run.pb.h"

namespace parley {

// A run's files are named by ResultsStem and an ending. This one is written
// last. It has the run's question and lists the others.
inline constexpr char kResultIndexEnding[] = ".index.json";

std::string ResultsFolder(const std::string& state_folder);
// Returns a path in that folder, whatever characters `run` has.
std::string ResultsStem(const std::string& state_folder, std::string run);

// A restored or recreated coordinator may use a run's name again. Unless the
// file at `path` is missing or has these contents, moves it to the subfolder
// "replaced/N".
absl::Status KeepEarlierResult(const std::string& path,
                               std::istream&& contents);

// Writes a run's files from its RUN_FILE_SITE_RESULTS. The coordinator supplies
// only data; the report's markup and scripts are this program's. Returns
// InvalidArgument if the data is damaged, or an error of the file system.
absl::Status SaveResults(const std::string& state_folder,
                         const v1::RunConfig& config, absl::string_view json);

// Returns a short text that changes with the results.
std::string MarkOfResults(absl::string_view json);
// Returns that of the saved results if they are a stopped run's, which may yet
// be resumed, and else an empty text.
std::string MarkOfSavedStop(const std::string& state_folder,
                            const std::string& run);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_SITE_RESULTS_H_
