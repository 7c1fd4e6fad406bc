#include "client/session/run_data.h"

#include <string>
#include <utility>

#include "client/session/hooks.h"
#include "client/session/site_apps.h"
#include "client/tasks/failure_marks.h"
#include "common/base/status_macros.h"

namespace parley {

absl::StatusOr<RunData> DataForRun(const v1::Site& site,
                                   const std::string& own_data,
                                   const v1::RunConfig& config,
                                   const std::string& client) {
  if (const v1::SiteApp* const app = FindSiteApp(site, config))
    return RunData{"", LimitsForApp(site, *app)};
  if (config.has_messages() && !site.app().empty()) {
    return Marked(
        absl::FailedPreconditionError("this site does not offer the run's app"),
        kPublicMark);
  }
  const auto select = HooksOf<SessionHooks>().datasets.select;
  return select ? select(site, own_data, config, client)
                : RunData{own_data, site};
}

bool HasOnlyDatasets(const SessionDriverOptions& options) {
  return !(options.site.dataset().empty() && options.site.app().empty()) &&
         options.own_data.empty() && !options.wants_part;
}

OfferedDatasets OffersOf(const v1::Site& site) {
  OfferedDatasets offers;
  for (const v1::SiteDataset& dataset : site.dataset()) {
    if (dataset.hidden()) continue;
    v1::OfferedDataset& offer = *offers.Add();
    offer.set_name(dataset.name());
    *offer.mutable_columns() = dataset.columns();
    *offer.mutable_details() = dataset.resolved().details();
  }
  return offers;
}

std::string SpecOf(const v1::SiteDataset& dataset) {
  std::string spec = dataset.data();
  for (const std::string& column : dataset.columns()) {
    absl::StrAppend(&spec, ",use=", column);
  }
  return spec;
}

absl::StatusOr<SessionDriverOptions> OptionsForRun(
    SessionDriverOptions options, const v1::RunConfig& config) {
  if (config.data().dataset().empty() && HasOnlyDatasets(options) &&
      (!config.has_messages() || options.site.app().empty())) {
    return Marked(absl::FailedPreconditionError(
                      "the run has no data.dataset, but this site offers only "
                      "named data sets"),
                  kPublicMark);
  }
  PARLEY_ASSIGN_OR_RETURN(
      RunData data,
      DataForRun(options.site, options.own_data, config, options.name));

  options.own_data = std::move(data.spec);
  options.site = std::move(data.site);
  return options;
}

}  // namespace parley
