#include "modules/statistics/description/site_rates.h"

#include <cmath>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "modules/statistics/math/distributions.h"

namespace parley {
namespace {

// Each rate has the sums of its count, of its exposure, and of count² /
// exposure.
enum RateSum {
  kEventRate = 0,
  kCensoringRate = 3,
  kFirstGroupRate = 6,
  kRatedSites = 9,
  kRateSums
};

}  // namespace

bool RatesDiffer(double statistic, double count, double degrees) {
  return degrees >= 1 && degrees < 1e9 && statistic > 0.01 * count &&
         ChiSquaredTail(statistic, degrees) < 0.002;
}

size_t NumberOfRateSums(const v1::DescribeQuestion& question) {
  return question.groups().empty() ? 0 : kRateSums;
}

void SumSiteRates(const std::vector<std::vector<FollowUp>>& groups,
                  std::vector<ExactSum>& sums) {
  double rows = 0, events = 0, time = 0;
  for (const auto& group : groups) {
    for (const FollowUp& row : group) {
      rows += 1;
      events += row.event;
      time += row.time;
    }
  }
  if (!(time > 1e-100 && time < 1e100)) return;
  // Steps of 4 % keep the total from revealing any one time.
  time = std::exp2(std::round(16 * std::log2(time)) / 16);
  ExactSum* const out = &sums[sums.size() - kRateSums];
  const auto add = [out](RateSum rate, double count, double exposure) {
    out[rate].Add(count);
    out[rate + 1].Add(exposure);
    out[rate + 2].Add(count * count / exposure);
  };
  add(kEventRate, events, time);
  add(kCensoringRate, rows - events, time);
  add(kFirstGroupRate, static_cast<double>(groups[0].size()), rows);
  out[kRatedSites].Add(1);
}

std::string SiteRatesCaution(const std::vector<ExactSum>& sums, bool weighted) {
  const auto sum = [&](int place) {
    return sums[sums.size() - kRateSums + place].ToDouble();
  };
  const auto differs = [&](RateSum rate) {
    return RatesDiffer(sum(rate + 2) * sum(rate + 1) / sum(rate) - sum(rate),
                       sum(rate), sum(kRatedSites) - 1);
  };
  if (!differs(kEventRate)) return "";
  const bool follow_up = differs(kCensoringRate);
  if (!follow_up && (weighted || !differs(kFirstGroupRate))) return "";
  return absl::StrCat(
      "the sites differ in their rates of events and in their ",
      follow_up ? "rates of censoring" : "shares of the groups",
      ", which can bias curves of the pooled rows. A Cox model compares the "
      "rows within each site.");
}

}  // namespace parley
