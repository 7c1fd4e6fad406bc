#include "modules/statistics/cli/plan_advice.h"

#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace parley {

std::string AdviceOutsidePlan(const v1::StudyPlan& plan,
                              absl::string_view text) {
  if (plan.name().empty()) return "";
  // Advice arrives as text, also from sites and coordinators of older releases.
  const std::string lower = absl::AsciiStrToLower(text);
  std::vector<std::string> needs;
  const auto check = [&](bool outside, const char* need,
                         const std::vector<const char*>& phrases) {
    if (outside && absl::c_any_of(phrases, [&](const char* phrase) {
          return absl::StrContains(lower, phrase);
        }))
      needs.emplace_back(need);
  };
  const auto lacks = [&plan](v1::StudyPlan::Analysis analysis) {
    return !absl::c_linear_search(plan.analyses(), analysis);
  };
  check(true, "merge, recode, truncate or add a column (derive)",
        {"--derive", "derive one", "derived column such",
         "derived column hospital", "merge its", "merge strata", "truncate the",
         "recode such", "larger groups", "levels = c(...)", "use as.numeric"});
  check(true, "select rows other than by its filters (population or filter)",
        {"--where", "with a filter", "widen the filter", "or the filter"});
  check(true, "declare ranges or categories (prepare)",
        {"declare the categories", "declare their", "declare them"});
  check(true, "leave a site out, if the sites pool their counts (sites)",
        {"the site out", "those sites out", "out those sites", "out any site"});
  const std::vector<const char*> by_site = {"--by-site", "--lacking",
                                            "x:site()", "strata(hospital) with",
                                            "write site()"};
  check(lacks(v1::StudyPlan::FIT_BY_SITE), "fit by site (FIT_BY_SITE)",
        by_site);
  std::vector<const char*> unmasked = by_site;
  unmasked.push_back("--folds site");
  check(plan.secure_sum(), "run without a secure sum (secure_sum)", unmasked);
  check(lacks(v1::StudyPlan::FIT), "fit a regression (FIT)",
        {"parley fit", "a cox model compares the"});
  check(lacks(v1::StudyPlan::DESCRIPTION), "describe the data (DESCRIPTION)",
        {"parley describe"});
  if (needs.empty()) return "";
  return absl::StrCat("if you follow this advice, the plan \"", plan.name(),
                      "\" needs an amendment to ",
                      absl::StrJoin(needs, ", or to "));
}

void WarnOfAdvice(const v1::StudyPlan& plan, absl::string_view text,
                  const EventPrinter& events) {
  if (const std::string advice = AdviceOutsidePlan(plan, text); !advice.empty())
    events.Warning(advice);
}

}  // namespace parley
