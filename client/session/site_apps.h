// The limits of the Flower apps in a site's file.
#ifndef PARLEY_CLIENT_SESSION_SITE_APPS_H_
#define PARLEY_CLIENT_SESSION_SITE_APPS_H_

#include "common/config/complaints.h"
#include "parley/v1/site.pb.h"

namespace parley {

void CheckSiteApps(const v1::Site& site, Complaints& complaints);

// Returns the site's app for a run, or null if the run is not for one of them.
const v1::SiteApp* FindSiteApp(const v1::Site& site,
                               const v1::RunConfig& config);

// Returns the limits for a run of `app`. They have no other app or data set.
v1::Site LimitsForApp(v1::Site site, const v1::SiteApp& app);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_SITE_APPS_H_
