// Checks whether pooled survival curves mix sites that differ. METHODS.md has
// the method.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_SITE_RATES_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_SITE_RATES_H_

#include <string>
#include <vector>

#include "modules/statistics/description/survival_curves.h"

namespace parley {

// Returns whether the sites' rates differ, given Pearson's statistic for
// `count` events. Their coefficient of variation must also exceed 0.1.
bool RatesDiffer(double statistic, double count, double degrees);

// Returns the number of these sums, which end an answer to TABLE.
size_t NumberOfRateSums(const v1::DescribeQuestion& question);

// Adds a site's rows, by group, to its answer. The question must have the sums.
void SumSiteRates(const std::vector<std::vector<FollowUp>>& groups,
                  std::vector<ExactSum>& sums);

// Returns a caution about the curves, or an empty string.
std::string SiteRatesCaution(const std::vector<ExactSum>& sums, bool weighted);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_SITE_RATES_H_
