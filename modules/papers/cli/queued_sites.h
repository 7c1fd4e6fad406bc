// Submits the runs of a cross-site study to a coordinator's queue.
#ifndef PARLEY_MODULES_PAPERS_CLI_QUEUED_SITES_H_
#define PARLEY_MODULES_PAPERS_CLI_QUEUED_SITES_H_

#include <memory>

#include "modules/papers/study/cross_site/site_runner.h"
#include "tools/shared/admin_target.h"

namespace parley {

// The runner tags each run with its key, and so finds it again after an
// interruption. It waits for absent sites and says so on standard error. It
// stops a run of named sites that is blocked, as by a site's refusal.
std::unique_ptr<SiteRunner> MakeQueuedSites(AdminTarget target);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_CLI_QUEUED_SITES_H_
