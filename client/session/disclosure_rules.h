// Decides which of a site's rules against disclosure apply to a run. This
// depends on no row. docs/disclosure.md explains the rules.
#ifndef PARLEY_CLIENT_SESSION_DISCLOSURE_RULES_H_
#define PARLEY_CLIENT_SESSION_DISCLOSURE_RULES_H_

#include <cstdint>
#include <string>

#include "parley/v1/run.pb.h"
#include "parley/v1/site.pb.h"

namespace parley {

inline constexpr int64_t kDefaultSiteMinRows = 10;
inline constexpr double kDefaultMaxLeverage = 0.9;

struct DisclosureRules {
  // Returns a text such as "fewer than 10 persons".
  std::string TooFew() const;

  // The site's own budget pays for the run's noise, so no rule applies.
  bool lifted = false;
  // A site has all of the rules, or none and the defaults below.
  bool apply = false;
  // The administrator approves the run's filter, in a plan or by itself.
  bool has_plan = false;
  // Small counts may enter secure sums; see SiteDisclosure.
  bool pools = false;
  // The coordinator checks those terms of an exact fit that are rare here.
  bool pools_terms = false;
  // The run PoolsModel, and this site leaves its rare categories and classes to
  // the totals.
  bool pools_model = false;
  // The run's sums may have any site's small counts. Another run with different
  // `partners` would show them by subtraction.
  bool is_pooled = false;
  std::string partners = {};
  int32_t required_partners = 0;  // So that `partners` is true of each sum.
  int64_t min_persons = 1;
  std::string unit_column = {};  // If it is empty, each row is a person.
  double max_leverage = 1;
  v1::Site::SimilarRows similar_rows = v1::Site::RECORD;
  // Nobody at the site has chosen that, so a run is compared only with earlier
  // ones, and not with the whole data set.
  bool is_automatic = false;
};

// Gives a site that has a certificate the full rules, unless its file turns
// them off. Without a folder for decisions, it refuses the runs that it would
// hold.
void AddBuiltInRules(bool has_state, v1::Site& site);

// Returns whether `site` asks for one of the rules, and so has all of them.
bool StatesDisclosureRule(const v1::Site& site);

// In these, `site` is the run's, from DataForRun.
std::string UnitColumnOf(const v1::Site& site);
DisclosureRules RulesFor(const v1::Site& site, const v1::RunConfig& config);

// Returns whether a site with pins would answer the run without a secure sum,
// because its plan has results by site. That needs an approval of a request
// that has kSecureSumWaiver among its holds.
bool WaivesSecureSum(const v1::Site& site, const v1::RunConfig& config);
bool MayWaiveSecureSum(const v1::RunConfig& config);  // By its kind alone.
// Approvals store this text, so a change makes sites ask again.
inline constexpr char kSecureSumWaiver[] =
    "Although this site has pinned its partners, this study's regressions and "
    "validations may run without a secure sum. The coordinator then sees this "
    "site's own sums.";

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_DISCLOSURE_RULES_H_
