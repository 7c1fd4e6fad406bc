// The reasons with which a site leaves a run on an administrator's decision.
#ifndef PARLEY_COMMON_WIRE_DECLINED_H_
#define PARLEY_COMMON_WIRE_DECLINED_H_

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"

namespace parley {

inline constexpr char kRejectedPrefix[] =
    "the site's administrator has rejected the ";
inline constexpr char kNoLongerApproved[] =
    "the site has left the gossip run, which is no longer approved there";
// The coordinator leaves with this in the name of a site that was revoked.
inline constexpr char kNoLongerAdmitted[] = "' is no longer admitted: ";

inline bool IsDeclined(absl::string_view reason) {
  return absl::StrContains(reason, kRejectedPrefix) ||
         absl::StrContains(reason, kNoLongerAdmitted) ||
         absl::StrContains(reason, kNoLongerApproved);
}

}  // namespace parley

#endif  // PARLEY_COMMON_WIRE_DECLINED_H_
