// Runs a federation on this machine, in which each CSV file is one site.
#ifndef PARLEY_TOOLS_CLI_FILE_SITES_H_
#define PARLEY_TOOLS_CLI_FILE_SITES_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace parley {

// The value of --data for each site, by the site's name.
using FileSites = std::map<std::string, std::string>;

// Each argument is a path or csv:PATH,OPTIONS. A site is named after its file,
// or its folder if two files have the same name. Returns InvalidArgument for
// malformed options or a repeated file, and NotFound for a missing one.
absl::StatusOr<FileSites> NameFileSites(const std::vector<std::string>& files);

// Runs the run file `text` in `folder`, with a parley-server and one
// parley-client for each site, and returns once all have exited. Their socket
// and logs go to `scratch`, which must be a private folder with a short path.
// Fails as AskSites does. Call it on the main thread, before there are others.
absl::Status RunFileSites(const FileSites& sites, const std::string& text,
                          const std::string& folder,
                          const std::string& scratch);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_FILE_SITES_H_
