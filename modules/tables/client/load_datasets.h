// Checks the data sets of a site's file, and the files that they name.
#ifndef PARLEY_MODULES_TABLES_CLIENT_LOAD_DATASETS_H_
#define PARLEY_MODULES_TABLES_CLIENT_LOAD_DATASETS_H_

#include <string>

#include "absl/status/status.h"
#include "common/config/complaints.h"
#include "parley/v1/site.pb.h"

namespace parley {

// For LoadSite. Checks what is particular to data sets, without reading them.
void CheckSiteDatasets(const v1::Site& site, Complaints& complaints);

// For LoadSite. Returns the valid --data value `spec` with its relative paths
// starting at `folder`.
std::string SpecInFolder(const std::string& spec, const std::string& folder);

// Checks that a data set's files can be read and have its columns. If a CSV
// data set lists no columns, fills in those of its header, so that a column
// that is added later is not offered unnoticed. Errors must not leave the site.
// Without `needs_persons`, the table may lack the site's unit_column.
absl::Status OpenDataset(const v1::Site& site, v1::SiteDataset& dataset,
                         bool needs_persons = true);

// For LoadSite. Completes a valid data set of a file in `folder`.
absl::Status ResolveSource(const std::string& folder, v1::SiteDataset& dataset);

// Returns a warning if a person could lose more privacy than the data sets'
// budgets suggest, or else "". `has_other_data` stands for --data.
std::string SeparateBudgetsWarning(const v1::Site& site, bool has_other_data);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CLIENT_LOAD_DATASETS_H_
