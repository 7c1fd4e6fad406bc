#include "client/session/disclosure_rules.h"

#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/config/weights_column.h"
#include "common/config/workload.h"

namespace parley {

std::string DisclosureRules::TooFew() const {
  return absl::StrCat("fewer than ", min_persons,
                      unit_column.empty() ? " rows" : " persons");
}

std::string UnitColumnOf(const v1::Site& site) {
  return site.dataset().empty() ||
                 site.dataset(0).limits().unit_column().empty()
             ? site.unit_column()
             : site.dataset(0).limits().unit_column();
}

DisclosureRules RulesFor(const v1::Site& site, const v1::RunConfig& config) {
  const v1::Site& of_data =
      site.dataset().empty() ? site : site.dataset(0).limits();
  const std::string unit = UnitColumnOf(site);
  const auto covers_persons = [&unit](const v1::Site& budget) {
    return budget.has_max_epsilon() && budget.unit_column() == unit;
  };
  // A refusal would reveal what the noise hides.
  if (config.privacy().has_dp() &&
      (covers_persons(site) || covers_persons(of_data))) {
    return {.lifted = true};
  }
  const v1::Data& data = config.data();
  DisclosureRules rules = {
      .complete = site.has_disclosure(),
      .has_question =
          HasQuestion(data) || !data.dataset().empty() ||
          !data.formula().empty() || !config.describe().weights().empty() ||
          !WeightsColumnOf(config).empty() ||
          WorkloadOf(config).selects_columns || !config.describe().by().empty(),
      .has_plan = site.has_approval() && config.has_study(),
      .pools = site.disclosure().pool_with_pinned_sites() &&
               !config.has_gossip() && !site.secure_sum().sites().empty() &&
               !WaivesSecureSum(site, config),
      .limits_levels = site.has_min_rows(),
      .min_persons =
          site.has_min_rows() ? site.min_rows() : kDefaultSiteMinRows,
      .unit_column = unit,
      .similar_rows = site.similar_rows()};
  if (rules.complete || WorkloadOf(config).selects_columns ||
      (HasModel(config) && WorkloadOf(config).is_exact_analysis)) {
    rules.max_leverage = site.has_max_leverage() ? site.max_leverage()
                         : site.min_rows() > 1   ? kDefaultMaxLeverage
                                                 : 1;
  }

  return rules;
}

bool WaivesSecureSum(const v1::Site& site, const v1::RunConfig& config) {
  using Plan = v1::StudyPlan;
  // Anything but the pins is the administrator's own requirement.
  if (!site.has_approval() || site.secure_sum().sites().empty() ||
      site.secure_sum().has_min_other_sites() ||
      absl::c_any_of(site.dataset(), [](const v1::SiteDataset& dataset) {
        return dataset.limits().has_secure_sum();
      }))
    return false;
  const Plan& plan = config.study();
  if (plan.secure_sum() || config.privacy().has_secure_sum() ||
      config.privacy().has_dp() || config.has_gossip())
    return false;
  return MayWaiveSecureSum(config) &&
         (absl::c_linear_search(plan.analyses(), Plan::FIT_BY_SITE) ||
          absl::c_linear_search(plan.analyses(), Plan::EVALUATION));
}

// A Table 1 by site could be subtracted from the pooled one.
bool MayWaiveSecureSum(const v1::RunConfig& config) {
  const v1::StudyPlan::Analysis analysis = WorkloadOf(config).analysis;
  return analysis == v1::StudyPlan::EVALUATION ||
         (analysis == v1::StudyPlan::FIT && !Describes(config));
}

}  // namespace parley
