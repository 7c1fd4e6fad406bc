// Simulates the runs of a cross-site study on this machine.
#ifndef PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_SIMULATED_SITES_H_
#define PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_SIMULATED_SITES_H_

#include <map>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "modules/papers/study/cross_site/site_runner.h"

namespace parley {

// `data` maps each site's name to its data, in the form of --data. If it is
// empty, the sites are the partitions of `config`'s data.train. A run replaces
// the subfolder of `folder` that has its name.
absl::StatusOr<std::unique_ptr<SiteRunner>> MakeSimulatedSites(
    const v1::RunConfig& config, const std::map<std::string, std::string>& data,
    const std::string& folder);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_SIMULATED_SITES_H_
