#include "client/session/datasets.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/session/gate/disclosure_rules.h"
#include "client/session/load_datasets.h"
#include "client/session/session_driver.h"
#include "client/tasks/failure_marks.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

// LoadSite has checked that the lists of `own` are subsets of the site's.
void AddLimits(const v1::Site& own, v1::Site& site) {
  const auto lower = [&](auto has, auto get, auto set) {
    if ((own.*has)() && (!(site.*has)() || (own.*get)() < (site.*get)())) {
      (site.*set)((own.*get)());
    }
  };
  using S = v1::Site;
  lower(&S::has_max_parameters, &S::max_parameters, &S::set_max_parameters);
  lower(&S::has_max_local_steps, &S::max_local_steps, &S::set_max_local_steps);
  lower(&S::has_max_task_minutes, &S::max_task_minutes,
        &S::set_max_task_minutes);
  lower(&S::has_max_update_bytes, &S::max_update_bytes,
        &S::set_max_update_bytes);
  if (own.min_rows() > site.min_rows()) site.set_min_rows(own.min_rows());
  if (own.min_rows_per_term() > site.min_rows_per_term()) {
    site.set_min_rows_per_term(own.min_rows_per_term());
  }
  lower(&S::has_max_leverage, &S::max_leverage, &S::set_max_leverage);
  if (own.has_similar_rows()) {
    site.set_similar_rows(std::max(own.similar_rows(), site.similar_rows()));
  }
  if (own.has_disclosure() &&
      (!site.has_disclosure() || site.disclosure().pool_with_pinned_sites())) {
    *site.mutable_disclosure() = own.disclosure();
  }
  if (!own.models().empty()) *site.mutable_models() = own.models();
  if (own.has_approval() && !site.has_approval()) {
    *site.mutable_approval() = own.approval();
  }
  if (!own.has_secure_sum()) return;
  const v1::SiteSecureSum& own_sum = own.secure_sum();
  v1::SiteSecureSum& sum = *site.mutable_secure_sum();
  if (own_sum.min_other_sites() > sum.min_other_sites()) {
    sum.set_min_other_sites(own_sum.min_other_sites());
  }
  if (!own_sum.sites().empty()) *sum.mutable_sites() = own_sum.sites();
}

// Fills in the defaults of `disclosure`. Nobody reads the runs of an approved
// plan, so all rules apply to them.
void CompleteRules(const v1::RunConfig& config, v1::Site& site) {
  if (config.has_study() && site.has_approval()) site.mutable_disclosure();
  if (!site.has_disclosure()) return;
  if (!site.has_min_rows()) site.set_min_rows(kDefaultSiteMinRows);
  if (!site.has_max_leverage()) site.set_max_leverage(kDefaultMaxLeverage);
  if (site.has_approval() && !site.has_similar_rows())
    site.set_similar_rows(v1::Site::HOLD);
}

}  // namespace

bool HasOnlyDatasets(const SessionDriverOptions& options) {
  return !options.site.dataset().empty() && options.own_data.empty() &&
         !options.wants_part;
}

OfferedDatasets OffersOf(const v1::Site& site) {
  OfferedDatasets offers;
  for (const v1::SiteDataset& dataset : site.dataset()) {
    v1::OfferedDataset& offer = *offers.Add();
    offer.set_name(dataset.name());
    *offer.mutable_columns() = dataset.columns();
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

absl::StatusOr<RunData> DataForRun(const v1::Site& site,
                                   const std::string& own_data,
                                   const v1::RunConfig& config) {
  RunData data = {own_data, site};
  data.site.clear_dataset();
  const std::string& name = config.data().dataset();
  if (name.empty()) {
    CompleteRules(config, data.site);
    return data;
  }
  const auto found =
      std::ranges::find(site.dataset(), name, &v1::SiteDataset::name);
  if (found == site.dataset().end()) {
    return Marked(
        absl::FailedPreconditionError(absl::StrCat(
            "this site does not offer the data set \"", Printable(name), "\"")),
        kPublicMark);
  }
  data.spec = SpecOf(*found);
  // A data set cannot loosen the defaults of the whole site.
  if (site.has_disclosure()) CompleteRules(config, data.site);
  AddLimits(found->limits(), data.site);
  CompleteRules(config, data.site);
  *data.site.add_dataset() = *found;
  return data;
}

absl::StatusOr<SessionDriverOptions> OptionsForRun(
    SessionDriverOptions options, const v1::RunConfig& config) {
  if (config.data().dataset().empty() && HasOnlyDatasets(options)) {
    return Marked(absl::FailedPreconditionError(
                      "the run has no data.dataset, but this site offers only "
                      "named data sets"),
                  kPublicMark);
  }
  PARLEY_ASSIGN_OR_RETURN(RunData data,
                          DataForRun(options.site, options.own_data, config));
  // The file may have changed, and an error about its header could name any
  // column.
  for (v1::SiteDataset& dataset : *data.site.mutable_dataset()) {
    const absl::Status opened = OpenDataset(data.site, dataset);
    if (opened.ok()) continue;
    LogError("data set \"", dataset.name(), "\": ", opened.message());
    return Marked(
        {opened.code(),
         absl::StrCat("this site cannot read its data set \"", dataset.name(),
                      "\"; the reason is in its own log")},
        kPublicMark);
  }
  options.own_data = std::move(data.spec);
  options.site = std::move(data.site);
  return options;
}

}  // namespace parley
