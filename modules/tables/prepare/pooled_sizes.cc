#include "modules/tables/prepare/pooled_sizes.h"

#include <algorithm>
#include <cmath>

#include "common/base/printable.h"
#include "modules/tables/prepare/site_checks.h"

namespace parley {

SizeSums SizeOfMeasurement(double count, double sum, double squares) {
  constexpr double kFewestNumbers = 20;
  if (count < kFewestNumbers || !(sum > 0) || !std::isfinite(squares))
    return {};
  const double mean = sum / count;
  const double variation = squares / count / (mean * mean) - 1;
  // A column of 0 and 1 is its own square, and a constant has no unit to show.
  if (!(variation > 1e-12 && variation < 1) || sum == squares) return {};
  const int64_t size =
      std::clamp<int64_t>(std::llround(4 * std::log2(mean)) + 400, 0, 800);
  return {1, variation < 0.3 * 0.3, size, size * size};
}

Warnings CheckSizes(const std::string& column, const SizeSums& sums) {
  if (sums[0] < 2) return {};
  const auto sites = static_cast<double>(sums[0]);
  const auto total = static_cast<double>(sums[2]);
  const double scatter =
      std::max(0.0, static_cast<double>(sums[3]) - total * total / sites);
  // The distance that one site would need from all others to explain the
  // scatter.
  const double distance = std::sqrt(scatter * sites / (sites - 1));
  const double limit = sums[1] == sums[0] ? 3.9 : 10.5;
  // Among many sites, small differences add up to such a distance.
  if (distance < limit || 4 * std::sqrt(scatter / sites) < limit) return {};
  const std::string name = Printable(column);
  return {PublicWarning(
      kSitesDisagree, column, "the means of column ", name, " differ about ",
      std::llround(std::exp2(distance / 4)),
      "-fold between sites, so they may use different units; the site with the "
      "other unit can read its file as csv:FILE,scale=",
      name, ":FACTOR", HowToConfirm(name))};
}

}  // namespace parley
