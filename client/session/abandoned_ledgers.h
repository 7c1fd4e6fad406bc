// Finds the privacy ledgers that a site's file has left behind, because it was
// renamed or its `ledger` was changed.
#ifndef PARLEY_CLIENT_SESSION_ABANDONED_LEDGERS_H_
#define PARLEY_CLIENT_SESSION_ABANDONED_LEDGERS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "parley/v1/site.pb.h"

namespace parley {

// Returns the ledgers in the folder of `site_file` that no site's file there
// names, and that were charged after the last charge of the site's own ledger.
// `site` is the result of LoadSite for that file.
std::vector<std::string> FindAbandonedLedgers(const std::string& site_file,
                                              const v1::Site& site);

// Copies their charges into the site's ledger. Fails like Ledger::Open.
absl::Status AdoptAbandonedLedgers(const std::string& site_file,
                                   const v1::Site& site);

// Returns FailedPrecondition if the budget of a data set would start anew
// beside a ledger that it seems to have had before it or the site's file was
// renamed.
absl::Status CheckNotRenamed(const std::string& site_file, const v1::Site& site,
                             const v1::SiteDataset& dataset);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_ABANDONED_LEDGERS_H_
