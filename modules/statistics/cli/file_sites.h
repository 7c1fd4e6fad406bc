// Runs a federation on this machine, in which each CSV file is one site.
#ifndef PARLEY_MODULES_STATISTICS_CLI_FILE_SITES_H_
#define PARLEY_MODULES_STATISTICS_CLI_FILE_SITES_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "modules/statistics/cli/run_place.h"
#include "parley/v1/run.pb.h"
#include "tools/shared/event_printer.h"

namespace parley {

// Replaces each run of characters that a client's name cannot have by "-".
std::string AsClientName(absl::string_view text);

// The value of --data for each site, by the site's name.
using FileSites = std::map<std::string, std::string>;

// Each argument is a path or csv:PATH,OPTIONS. A site is named after its file,
// or its folder if two files have the same name. Returns InvalidArgument for
// malformed options or a repeated file, and NotFound for a missing one.
// `target` is the outcome of the files that name none.
absl::StatusOr<FileSites> NameFileSites(const std::vector<std::string>& files,
                                        const std::string& target = "");

// Returns the arguments in the form of --data, with absolute paths. Relative
// ones are taken to be in `folder`, or else in the current one.
absl::StatusOr<std::vector<std::string>> AbsoluteSiteFiles(
    const std::vector<std::string>& files, const std::string& target = "",
    const std::string& folder = "");

struct FileRunOptions {
  std::vector<std::string> files;  // As for NameFileSites.
  std::string target;
  std::vector<std::string> sets;  // Overrides of the run file.
  std::string folder;  // Where the run is kept. If it is empty, nowhere.
  // Gets the sites' warnings about the columns that their files declare.
  EventPrinter events = {};
};

// Runs `config`, a run file without defaults, as the run `name`, with a
// parley-server and one parley-client for each file. Returns once all have
// exited. Fails as AskSites does. Call it on the main thread, before there are
// others.
absl::StatusOr<RunPlace> RunOnFiles(const FileRunOptions& options,
                                    const std::string& name,
                                    v1::RunConfig config);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_FILE_SITES_H_
