#include "client/session/disclosure_rules.h"

#include <algorithm>
#include <set>
#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/config/workload.h"

namespace parley {
namespace {

void AddPartners(const v1::RunConfig& config, const v1::SiteSecureSum& pins,
                 DisclosureRules& rules) {
  const v1::Cohort& cohort = config.cohort();
  const auto& asked =
      rules.has_plan ? config.study().sites() : cohort.clients();
  std::set<std::string> names;
  for (const v1::PinnedSite& site : pins.sites()) {
    if (asked.empty() || absl::c_linear_search(asked, site.name()))
      names.insert(site.name());
  }
  rules.partners = absl::StrJoin(names, ", ");
  // A plan holds a run that leaves one of its sites out of pooled counts.
  if (rules.has_plan) return;
  const bool samples = (cohort.has_fraction() && cohort.fraction() < 1) ||
                       (cohort.max() > 0 && cohort.max() <= std::ssize(names));
  if (!samples &&
      std::max(cohort.min(), cohort.expected()) > std::ssize(names)) {
    if (rules.is_pooled)
      rules.required_partners = static_cast<int32_t>(names.size());
  } else {
    // No other run is known to have the same ones.
    rules.partners = absl::StrCat("some of ", rules.partners, " in ",
                                  Printable(config.name()));
  }
}

}  // namespace

std::string DisclosureRules::TooFew() const {
  return absl::StrCat("fewer than ", min_persons,
                      unit_column.empty() ? " rows" : " persons");
}

void AddBuiltInRules(bool has_state, v1::Site& site) {
  if (site.resolved().disclosure_off()) return;
  if (!site.has_disclosure())
    site.mutable_disclosure()->set_pool_with_pinned_sites(true);
  if (site.has_similar_rows() || site.has_approval()) return;
  site.set_similar_rows(has_state ? v1::Site::HOLD : v1::Site::REFUSE);
  site.mutable_resolved()->set_automatic_similar_rows(true);
}

std::string UnitColumnOf(const v1::Site& site) {
  return site.dataset().empty() ||
                 site.dataset(0).limits().unit_column().empty()
             ? site.unit_column()
             : site.dataset(0).limits().unit_column();
}

bool StatesDisclosureRule(const v1::Site& site) {
  // A site that has turned the rules off may still count persons in its budget.
  return site.min_rows() > 1 ||
         (site.has_max_leverage() && site.max_leverage() < 1) ||
         site.similar_rows() != v1::Site::RECORD ||
         (!UnitColumnOf(site).empty() && !site.resolved().disclosure_off());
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
  if (!site.has_disclosure() && !StatesDisclosureRule(site)) return {};
  const bool has_partners = site.disclosure().pool_with_pinned_sites() &&
                            !config.has_gossip() &&
                            !site.secure_sum().sites().empty();
  DisclosureRules rules = {
      .apply = true,
      .has_plan = site.has_approval() && config.has_study(),
      .pools = has_partners && !WaivesSecureSum(site, config),
      .min_persons =
          site.has_min_rows() ? site.min_rows() : kDefaultSiteMinRows,
      .unit_column = unit,
      .max_leverage =
          site.has_max_leverage() ? site.max_leverage() : kDefaultMaxLeverage,
      .similar_rows = site.similar_rows(),
      .is_automatic =
          site.resolved().automatic_similar_rows() && !site.has_approval()};
  const v1::StudyPlan::Analysis analysis = WorkloadOf(config).analysis;
  const bool fits = analysis == v1::StudyPlan::FIT;
  if (has_partners) {
    // A plan's fits pool no terms.
    rules.is_pooled = (fits && !rules.has_plan) ||
                      analysis == v1::StudyPlan::TREES || Describes(config) ||
                      PoolsModel(config);
    AddPartners(config, site.secure_sum(), rules);
  }
  const bool trusts_totals = rules.pools && !site.has_approval() &&
                             unit.empty() &&
                             rules.max_leverage >= kDefaultMaxLeverage;
  rules.pools_terms = trusts_totals && fits;
  rules.pools_model = trusts_totals && PoolsModel(config) &&
                      config.data().prepare().min_rows() >= rules.min_persons;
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
