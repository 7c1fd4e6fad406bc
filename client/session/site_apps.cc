#include "client/session/site_apps.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/features/rules/offered_datasets.h"

namespace parley {
namespace {

// The fields of a Site that apply to an app: those that its own limits can set,
// and the others.
constexpr absl::string_view kAppLimits[] = {
    "max_parameters", "max_task_minutes", "max_update_bytes",
    "submitters",     "secure_sum",       "approval"};
constexpr absl::string_view kSharedWithApps[] = {
    "max_megabits_per_second", "hours", "time_zone", "notify", "copies"};

std::vector<const google::protobuf::FieldDescriptor*> FieldsBesideAppLimits(
    const v1::Site& site) {
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  v1::Site::GetReflection()->ListFields(site, &fields);
  std::erase_if(fields, [](const auto* field) {
    return std::ranges::count(kAppLimits, absl::string_view(field->name())) > 0;
  });
  return fields;
}

}  // namespace

void CheckSiteApps(const v1::Site& site, Complaints& complaints) {
  for (int i = 0; i < site.app_size(); ++i) {
    const v1::SiteApp& app = site.app(i);
    const std::string path = absl::StrCat("app[", i, "].");
    complaints.NotEmpty(path + "folder", app.folder());
    if (app.has_resolved())
      complaints.Conflict(path + "resolved", "is set by the client; remove it");
    for (const auto* field : FieldsBesideAppLimits(app.limits())) {
      complaints.Conflict(absl::StrCat(path, "limits.", field->name(),
                                       field->is_repeated() ? "[0]" : ""),
                          "cannot be set for an app, whose limits are " +
                              absl::StrJoin(kAppLimits, ", "));
    }
    for (const auto& [field, given] :
         {std::pair("limits.approval.folder",
                    !app.limits().approval().folder().empty()),
          std::pair("limits.secure_sum.sites[0]",
                    !app.limits().secure_sum().sites().empty())}) {
      if (given)
        complaints.Conflict(
            path + field,
            "cannot be set for an app; move it to the top level of the file");
    }
  }
}

const v1::SiteApp* FindSiteApp(const v1::Site& site,
                               const v1::RunConfig& config) {
  for (const v1::SiteApp& app : site.app()) {
    if (config.has_messages() && app.resolved().name() == WantedOffer(config))
      return &app;
  }
  return nullptr;
}

v1::Site LimitsForApp(v1::Site site, const v1::SiteApp& app) {
  for (const auto* field : FieldsBesideAppLimits(site)) {
    if (std::ranges::count(kSharedWithApps, absl::string_view(field->name())) ==
        0)
      v1::Site::GetReflection()->ClearField(&site, field);
  }
  if (!app.limits().submitters().empty()) site.clear_submitters();
  const int32_t others = site.secure_sum().min_other_sites();
  site.MergeFrom(app.limits());
  if (others > site.secure_sum().min_other_sites())
    site.mutable_secure_sum()->set_min_other_sites(others);
  *site.add_app() = app;
  return site;
}

}  // namespace parley
