#include "modules/tables/prepare/pooled_checks.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <vector>

#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/wire/checksum.h"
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
  // Risks and other shares differ much between sites.
  return {1, variation < 0.3 * 0.3 && mean > 1, size, size * size};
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
  const double limit = sums[1] == sums[0] ? 3.9 : 12.5;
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

int64_t MarkOfWord(const std::string& word) {
  return static_cast<int64_t>(Checksum(word) >> 32);
}

Warnings CheckWords(const std::string& column,
                    const std::set<std::string>& words, int64_t marks,
                    int64_t sites) {
  // Longer lists, such as wards or towns, may well differ between sites.
  if (words.size() < 4 || words.size() > 8 || words.size() % 2 != 0) return {};
  for (unsigned half = 0; half < 1U << words.size(); ++half) {
    if (2 * std::popcount(half) != std::ssize(words)) continue;
    std::array<int64_t, 2> sums = {};
    std::array<std::vector<std::string>, 2> lists;
    unsigned rest = half;
    for (const std::string& word : words) {
      sums[rest & 1] += MarkOfWord(word);
      lists[rest & 1].push_back(QuoteValue(Printable(word, 40)));
      rest >>= 1;
    }
    for (int64_t some = 1; 2 * some <= sites; ++some) {
      if (some * sums[0] + (sites - some) * sums[1] != marks) continue;
      const std::string name = Printable(column);
      return {PublicWarning(
          kSitesDisagree, column, "column ", name, " has ",
          absl::StrJoin(lists[0], ", "), " at ", some, " of the sites, but ",
          absl::StrJoin(lists[1], ", "),
          " at the others, so they may code the same categories differently; a "
          "site can read its file as csv:FILE,replace=",
          name, ":OLD=NEW", HowToConfirm(name))};
    }
  }
  return {};
}

}  // namespace parley
