// The table of sites, as the command line, the live page and the metrics show
// it.
#ifndef PARLEY_COMMON_REPORT_SITE_STATUS_H_
#define PARLEY_COMMON_REPORT_SITE_STATUS_H_

#include <array>
#include <vector>

#include "parley/v1/admin.pb.h"

namespace parley {

// The values of SiteStatus.state.
inline constexpr char kSiteRefused[] = "refused";
inline constexpr char kSiteLost[] = "lost";
inline constexpr char kSiteDisconnected[] = "disconnected";
inline constexpr char kSiteStalled[] = "stalled";
inline constexpr char kSiteLeft[] = "left";
inline constexpr char kSiteAwaitingApproval[] = "waiting for approval";
inline constexpr char kSiteOutsideHours[] = "outside hours";
inline constexpr char kSiteActive[] = "active";
inline constexpr char kSiteIdle[] = "idle";

// All states, the most urgent first.
inline constexpr std::array<const char*, 9> kSiteStates = {
    kSiteRefused,      kSiteLost,   kSiteDisconnected,
    kSiteStalled,      kSiteLeft,   kSiteAwaitingApproval,
    kSiteOutsideHours, kSiteActive, kSiteIdle};

// Returns whether the site is connected, or is away only because it holds a run
// or is outside its hours.
bool IsSiteUp(const v1::SiteStatus& site);

// Sets the task of each site, and whether it has stalled, from the statuses of
// its runs.
void AddSiteTasks(const std::vector<v1::RunStatus>& runs,
                  v1::ListSitesReply* sites);

// Puts the sites in the order that ListSitesReply describes.
void SortSites(v1::ListSitesReply* sites);

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_SITE_STATUS_H_
