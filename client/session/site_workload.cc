#include "client/session/site_workload.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "client/session/hooks.h"
#include "client/session/site.h"

namespace parley {
namespace {

// Refuses opaque messages if the site has a rule on what they would contain.
absl::Status AllowsOpaqueMessages(const v1::Site& site,
                                  const v1::RunConfig& config) {
  for (const auto& [field, is_set] :
       {std::pair("secure_sum",
                  site.has_secure_sum() && !config.privacy().has_secure_sum()),
        std::pair("max_epsilon", site.has_max_epsilon()),
        std::pair("unit_column", !site.unit_column().empty()),
        std::pair("max_local_steps", site.has_max_local_steps())}) {
    if (!is_set) continue;
    return RefusedBySite(
        absl::StrCat(
            "the run's messages are opaque, so this site cannot apply "
            "its rule to them; ",
            field == absl::string_view("secure_sum")
                ? "the run needs --secure-sum"
                : "either the site exempts the app by offering it in its site "
                  "file, or the coordinator adds --own-round"),
        field);
  }
  return absl::OkStatus();
}

}  // namespace

SiteWorkload SiteWorkloadOf(const Workload& workload) {
  if (!workload.has_app)
    return RowOf(HooksOf<SessionHooks>().workloads, workload);
  return {.allows_settings = AllowsOpaqueMessages,
          .work = "replies to any number of messages"};
}

}  // namespace parley
