// The checks of site_checks.h for numeric columns. The thresholds are tuned so
// that clean data rarely causes a warning. Each site finds its codes for
// missing values itself (survey/bad_values.h).
#include <algorithm>
#include <cmath>
#include <map>
#include <optional>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/printable.h"
#include "common/data/parse_number.h"
#include "common/measures/exact_sum.h"
#include "modules/tables/prepare/measurements.h"
#include "modules/tables/prepare/site_checks.h"

namespace parley {
namespace {

struct SiteNumbers : Measurement {
  ClientColumn site;
  double low = NAN, high = NAN;            // ColumnSummary's
  std::map<double, double> frequent = {};  // rows by value

  // Whether the numbers vary, and are more than a few codes such as 1 to 4.
  bool IsMeasurement() const {
    if (rows < kFewestNumbers / 2 || deviation == 0) return false;
    double repeated = 0;
    for (const auto& [value, count] : frequent) repeated += count;
    const bool few = frequent.size() <= 5 && repeated > 0.7 * rows;
    const bool digits = low == std::floor(low) && high == std::floor(high) &&
                        std::fabs(low) < 10 && std::fabs(high) < 10;
    return !few && !digits;
  }
  // Values in fewer than min_rows rows show only in the deviation.
  bool HasExtremeValues() const {
    return rows >= 3 * kFewestNumbers && IsMeasurement() &&
           deviation > 2 * (high - low);
  }
};

std::optional<SiteNumbers> SiteNumbersOf(const ClientColumn& site) {
  const v1::ColumnSummary& reported = *site.summary;
  const auto sum = ExactSum::FromProto(reported.sum());
  const auto square_sum = ExactSum::FromProto(reported.square_sum());
  if (!reported.has_sum() || reported.numbers() < 1 || !sum.ok() ||
      !square_sum.ok()) {
    return std::nullopt;
  }
  SiteNumbers numbers{
      Measurement::OfSums(static_cast<double>(reported.numbers()),
                          sum->ToDouble(), square_sum->ToDouble()),
      site};
  if (reported.has_low()) {
    numbers.low = reported.low();
    numbers.high = reported.high();
  }
  for (const v1::TextCount& value : reported.text()) {
    double x = 0;
    if (ParseNumber(value.text(), x) != nullptr) continue;
    numbers.frequent[x] += static_cast<double>(value.rows());
  }
  return numbers;
}

Warning CheckConstant(const SiteNumbers& own, const SiteNumbers& usual,
                      bool log, const ColumnOrigins& origins) {
  const double value = own.WithoutLog(log, "").mean;
  // A value that is common elsewhere, as 0 in a sparse column, may be real.
  const auto elsewhere = usual.frequent.find(value);
  const bool common = elsewhere != usual.frequent.end()
                          ? elsewhere->second > 0.2 * usual.rows
                          : usual.frequent.empty() && own.mean == usual.low;
  if (own.deviation > 0 || common) return {};
  const Measurement raw = usual.WithoutLog(log, "");
  return SiteFinding(
      own.site,
      absl::StrFormat(
          "%s is %g in every row, but varies at %s (mean %.4g), so it may not "
          "have been measured%s",
          ColumnAtSite(own.site), value, Printable(usual.site.client), raw.mean,
          origins.Advise(own.site.summary->name(), "replace",
                         {absl::StrCat(value, "=NA")})),
      value == 0 && raw.mean > kDeviationsAboveZero * raw.deviation);
}

Warning CheckUnit(const SiteNumbers& site, const SiteNumbers& other, bool log,
                  const ColumnOrigins& origins, bool is_outcome) {
  const std::string& name = site.site.summary->name();
  const Measurement own = site.WithoutLog(log, name);
  const Measurement usual = other.WithoutLog(log, name);
  const Mismatch found = CompareMeasurements(own, usual, is_outcome);
  // A few values may be codes or doses, unless all are many times the others'.
  constexpr double kClearFactor = 6;
  const bool is_clear = found.kind == Mismatch::kUnit && found.is_strong &&
                        std::max(found.factor, 1 / found.factor) > kClearFactor;
  if (!site.IsMeasurement() && !is_clear) return {};
  // A few extreme values distort the deviation, and have their own warning.
  if (found.kind == Mismatch::kNone ||
      (site.HasExtremeValues() && !found.is_strong)) {
    return {};
  }
  return SiteFinding(
      site.site,
      absl::StrFormat(
          "%s has the mean %.4g (SD %.3g), but %.4g (SD %.3g) at %s, so %s",
          ColumnAtSite(site.site), own.mean, own.deviation, usual.mean,
          usual.deviation, Printable(other.site.client),
          found.Advice(name, origins, /*tells_factor=*/true)),
      found.is_strong);
}

// Returns the site with measurements that is nearest to the median of the
// means, or null. Of two in the middle, it is the larger, or else the first.
// Sites with few values count for the median, or the odd site could be chosen.
const SiteNumbers* FindUsualSite(const std::vector<SiteNumbers>& all) {
  std::vector<double> means;
  std::vector<const SiteNumbers*> measured;
  for (const SiteNumbers& site : all) {
    if (site.HasExtremeValues() || !std::isfinite(site.mean)) continue;
    means.push_back(site.mean);
    if (site.IsMeasurement()) measured.push_back(&site);
  }
  if (measured.empty()) return nullptr;
  std::ranges::sort(means);
  const double low = means[(means.size() - 1) / 2];
  const double high = means[means.size() / 2];
  return *std::ranges::min_element(measured, {}, [&](const SiteNumbers* site) {
    return std::pair(std::max({0.0, low - site->mean, site->mean - high}),
                     -site->rows);
  });
}

}  // namespace

std::optional<double> UnitRatio(const ClientColumn& site,
                                const ClientColumn& other) {
  const auto own = SiteNumbersOf(site);
  const auto usual = SiteNumbersOf(other);
  if (!own || !usual || !own->IsMeasurement() || !usual->IsMeasurement())
    return std::nullopt;
  const double size = std::hypot(own->mean, own->deviation) /
                      std::hypot(usual->mean, usual->deviation);
  const double spread = own->deviation / usual->deviation;
  // Standardizing changes the spread by another factor.
  const bool are_far = size > 8 || 8 * size < 1;
  return are_far || (size < 3 * spread && spread < 3 * size) ? size : 1;
}

Warnings CheckSiteEvents(const std::vector<ClientColumn>& sites) {
  std::vector<SiteNumbers> all;
  for (const ClientColumn& site : sites) {
    std::optional<SiteNumbers> numbers = SiteNumbersOf(site);
    if (!numbers || numbers->rows < kFewestNumbers) continue;
    // Only a column of 0 and 1 has this variance.
    const double variance = numbers->mean * (1 - numbers->mean);
    if (std::abs(std::pow(numbers->deviation, 2) - variance) >= 1e-12)
      return {};
    all.push_back(*std::move(numbers));
  }
  std::ranges::stable_sort(all, {}, &SiteNumbers::mean);
  Warnings warnings;
  for (const SiteNumbers& own : all) {
    const SiteNumbers& usual = all[(all.size() - 1) / 2];
    const double gap = std::fabs(own.mean - usual.mean);
    const double gap_if_exchanged = std::fabs(1 - own.mean - usual.mean);
    if (gap < 0.4 || gap_if_exchanged > 0.15) continue;
    warnings.push_back(SiteFinding(
        own.site,
        absl::StrFormat("%s is 1 or yes in %.0f %% of the rows, but in %.0f %% "
                        "at %s, so one of "
                        "them may have exchanged its two values",
                        ColumnAtSite(own.site), 100 * own.mean,
                        100 * usual.mean, Printable(usual.site.client))));
  }
  return warnings;
}

Warnings CheckSiteNumbers(const std::vector<ClientColumn>& sites, bool log,
                          const ColumnOrigins& origins, bool is_outcome) {
  Warnings warnings;
  std::vector<SiteNumbers> all;
  for (const ClientColumn& site : sites) {
    std::optional<SiteNumbers> numbers = SiteNumbersOf(site);
    if (!numbers || numbers->rows < kFewestNumbers) continue;
    all.push_back(*std::move(numbers));
    if (log || !all.back().HasExtremeValues()) continue;
    warnings.push_back(SiteFinding(
        site,
        absl::StrFormat(
            "%s has a few values far outside %g to %g, which may be a code for "
            "a missing value (`parley data FILE` shows them)%s",
            ColumnAtSite(site), all.back().low, all.back().high,
            origins.Advise(site.summary->name(), "replace", {"CODE=NA"}))));
  }
  const SiteNumbers* const usual = FindUsualSite(all);
  if (usual == nullptr) return warnings;
  for (const SiteNumbers& own : all) {
    warnings.push_back(CheckConstant(own, *usual, log, origins));
    warnings.push_back(CheckUnit(own, *usual, log, origins, is_outcome));
  }
  std::erase_if(warnings, [](const Warning& w) { return w.text.empty(); });
  return warnings;
}

}  // namespace parley
