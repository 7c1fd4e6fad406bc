// Finds out what a site's data sets offer, when its client starts.
#ifndef PARLEY_MODULES_TABLES_CLIENT_DATASET_OFFERS_H_
#define PARLEY_MODULES_TABLES_CLIENT_DATASET_OFFERS_H_

#include <functional>
#include <string>

#include "absl/status/status.h"
#include "parley/v1/site.pb.h"

namespace parley {

// Gets a data set that has been opened, while its `data` can be read.
using DatasetInspector = std::function<void(const v1::SiteDataset&)>;

// Opens all data sets, fills in their columns and details, and checks that a
// coordinator would accept them. A command or SQL runs only if there is an
// inspector, or the site's files have changed since it last did so.
absl::Status OpenDatasets(const std::string& site_file, v1::Site& site,
                          const DatasetInspector& inspect = nullptr);

// Returns the file that remembers the columns of a command or SQL.
inline std::string OfferCachePath(const v1::Site& site,
                                  const std::string& dataset) {
  return site.copies() + "/" + dataset + ".offer";
}

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CLIENT_DATASET_OFFERS_H_
