// Selects the data and the limits that apply to a run at a site.
#ifndef PARLEY_CLIENT_SESSION_RUN_DATA_H_
#define PARLEY_CLIENT_SESSION_RUN_DATA_H_

#include <string>

#include "absl/status/statusor.h"
#include "common/features/rules/offered_datasets.h"
#include "parley/v1/site.pb.h"

namespace parley {

struct SessionDriverOptions;

struct RunData {
  // In the form of --data. For a data set, it has only the offered columns.
  std::string spec;
  // The stricter of each of the site's and the data set's limits. `submitters`
  // and the privacy budget cannot be merged, so `dataset` keeps the run's data
  // set, followed by all that its SQL reads, each before its own inputs.
  v1::Site site;
  // If a command or SQL produces the data, the folder of the run's copy of it.
  std::string copy_folder = {};
  bool planned = false;  // The SQL comes from the run's plan.
};

// `site` is from LoadSite, and `own_data` is the client's --data. If the site
// does not offer config.data.dataset, returns FailedPrecondition with a message
// that may be sent to the coordinator. To read the rows, give the name of the
// `client`, so that site() and fold() work.
absl::StatusOr<RunData> DataForRun(const v1::Site& site,
                                   const std::string& own_data,
                                   const v1::RunConfig& config,
                                   const std::string& client = "");

inline bool IsQuery(const v1::SiteDataset& dataset) {
  return !dataset.command().empty() || !dataset.sql().empty() ||
         !dataset.duckdb().empty();
}

// Returns `options` with `own_data` and `site` from DataForRun. Also refuses a
// run that names no data set if HasOnlyDatasets holds.
absl::StatusOr<SessionDriverOptions> OptionsForRun(SessionDriverOptions options,
                                                   const v1::RunConfig& config);

// Returns whether the client has no data for a run that names no data set.
bool HasOnlyDatasets(const SessionDriverOptions& options);

// Returns the value of Register.datasets.
OfferedDatasets OffersOf(const v1::Site& site);

// Returns the --data value that reads only the offered columns.
std::string SpecOf(const v1::SiteDataset& dataset);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_RUN_DATA_H_
