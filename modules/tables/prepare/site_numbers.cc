// The checks of site_checks.h for numeric columns. The thresholds are tuned so
// that clean data rarely causes a warning.
#include <algorithm>
#include <cmath>
#include <map>
#include <optional>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/printable.h"
#include "common/data/parse_number.h"
#include "common/measures/exact_sum.h"
#include "modules/tables/prepare/site_checks.h"

namespace parley {
namespace {

// A site with fewer numbers says too little about their distribution.
constexpr double kFewestNumbers = 20;

// One site's numbers, from which codes can be removed.
struct SiteNumbers {
  ClientColumn site;
  const ColumnOrigins* origins = nullptr;  // Set if a warning has a remedy.
  double rows = 0, sum = 0, square_sum = 0;
  double low = 0, high = 0;           // ColumnSummary's
  std::map<double, double> frequent;  // rows by value
  bool doubtful = false;              // It has codes that cannot be removed.

  double Mean() const { return sum / rows; }
  double Deviation() const {
    const double variance = square_sum / rows - Mean() * Mean();
    // A variance within rounding error counts as 0.
    return variance > 1e-12 * Mean() * Mean() ? std::sqrt(variance) : 0;
  }
  double RowsOf(double value) const {
    const auto found = frequent.find(value);
    return found == frequent.end() ? 0 : found->second;
  }
  SiteNumbers Without(double value) const {
    SiteNumbers rest = *this;
    const double count = RowsOf(value);
    rest.rows -= count;
    rest.sum -= count * value;
    rest.square_sum -= count * value * value;
    rest.frequent.erase(value);
    return rest;
  }
  // Whether the numbers vary, and are more than a few codes such as 1 to 4.
  bool IsMeasurement() const {
    if (rows < kFewestNumbers / 2 || Deviation() == 0) return false;
    double repeated = 0;
    for (const auto& [value, count] : frequent) repeated += count;
    const bool few = frequent.size() <= 5 && repeated > 0.7 * rows;
    const bool digits = low == std::floor(low) && high == std::floor(high) &&
                        std::fabs(low) < 10 && std::fabs(high) < 10;
    return !few && !digits;
  }
};

std::optional<SiteNumbers> SiteNumbersOf(const ClientColumn& site, bool log) {
  const v1::ColumnSummary& reported = *site.summary;
  const auto sum = ExactSum::FromProto(reported.sum());
  const auto square_sum = ExactSum::FromProto(reported.square_sum());
  if (!reported.has_sum() || reported.numbers() < 1 || !sum.ok() ||
      !square_sum.ok()) {
    return std::nullopt;
  }
  SiteNumbers numbers{site,
                      nullptr,
                      static_cast<double>(reported.numbers()),
                      sum->ToDouble(),
                      square_sum->ToDouble(),
                      reported.low(),
                      reported.high(),
                      {}};
  if (log) {  // To first order, around the geometric mean.
    const double mean = std::expm1(numbers.Mean());
    const double deviation = (mean + 1) * numbers.Deviation();
    numbers.sum = numbers.rows * mean;
    numbers.square_sum = numbers.rows * (mean * mean + deviation * deviation);
    // These are rounded so that a code is found again.
    numbers.low = std::round(std::expm1(reported.low()) * 1e6) / 1e6;
    numbers.high = std::round(std::expm1(reported.high()) * 1e6) / 1e6;
  }
  if (!reported.has_low()) numbers.low = numbers.high = NAN;
  for (const v1::TextCount& value : reported.text()) {
    double x = 0;
    if (ParseNumber(value.text(), x) != nullptr) continue;
    numbers.frequent[x] += static_cast<double>(value.rows());
  }
  return numbers;
}

std::string AsMissing(const SiteNumbers& numbers, absl::string_view value) {
  return SiteRemedy(numbers.site, *numbers.origins, "replace",
                    {absl::StrCat(value, "=NA")});
}

// Whether `code` lies apart from all other numbers of the site.
bool IsMissingCode(const SiteNumbers& numbers, double code) {
  if (numbers.RowsOf(code) == 0) {
    // Without counts, only the tenth lowest or highest value can show it.
    return numbers.site.summary->text().empty() && std::fabs(code) >= 99 &&
           code == (code < 0 ? numbers.low : numbers.high) &&
           std::fabs(code - numbers.Mean()) > 2.5 * numbers.Deviation();
  }
  SiteNumbers rest = numbers.Without(code);
  for (const double other : kMissingCodes) {
    if (std::fabs(other) >= 99) rest = rest.Without(other);
  }
  if (rest.rows < kFewestNumbers / 2) return false;
  const double distance = std::fabs(code - rest.Mean());
  const bool has_neighbour =
      std::ranges::any_of(rest.frequent, [&](const auto& other) {
        return (other.first - rest.Mean()) / (code - rest.Mean()) > 0.6;
      });
  if (has_neighbour) return false;
  // In a column as wide as incomes, -99 stands out only by its sign.
  const bool wrong_sign = code <= -99 && code == numbers.low &&
                          rest.Mean() > 0 && numbers.RowsOf(code) >= 3;
  return wrong_sign || distance > 5 * rest.Deviation();
}

// Whether zeros stand apart from a measurement that is otherwise positive.
bool HasSpikeOfZeros(const SiteNumbers& numbers) {
  const SiteNumbers rest = numbers.Without(0);
  // Among small counts or scores, 0 is an ordinary value.
  const bool counts = rest.sum == std::floor(rest.sum) &&
                      rest.high == std::floor(rest.high) && rest.high <= 20;
  return numbers.RowsOf(0) > 0 && numbers.low >= 0 && !counts &&
         rest.rows >= kFewestNumbers && rest.IsMeasurement() &&
         rest.Mean() > kDeviationsAboveZero * rest.Deviation() &&
         (rest.frequent.empty() ||
          rest.frequent.begin()->first > rest.Mean() / 3);
}

// Removes from `numbers` what stands for missing values, and warns of it.
void RemoveCodes(SiteNumbers& numbers, Warnings& warnings) {
  const auto remove = [&](double code) {
    const double rows = numbers.RowsOf(code);
    warnings.push_back(SiteFinding(
        numbers.site,
        absl::StrCat(
            ColumnAtSite(numbers.site), " has the value ", code,
            rows > 0 ? absl::StrFormat(" in %.0f rows", rows) : " in many rows",
            ", apart from its other values, so it may be a code for a missing "
            "value",
            AsMissing(numbers, absl::StrCat(code)))));
    numbers = numbers.Without(code);
    numbers.doubtful = numbers.doubtful || rows == 0;
  };
  for (const double code : kMissingCodes) {
    if (IsMissingCode(numbers, code)) remove(code);
  }
  if (HasSpikeOfZeros(numbers)) remove(0);
  // A code in fewer than min_rows rows shows only in the deviation.
  if (!numbers.doubtful && numbers.rows >= 3 * kFewestNumbers &&
      numbers.IsMeasurement() &&
      numbers.Deviation() > 2 * (numbers.high - numbers.low)) {
    numbers.doubtful = true;
    warnings.push_back(SiteFinding(
        numbers.site,
        absl::StrFormat("%s has a few values far outside %g to %g, which may "
                        "be a code for a "
                        "missing value (`parley data FILE` shows them)%s",
                        ColumnAtSite(numbers.site), numbers.low, numbers.high,
                        AsMissing(numbers, "CODE"))));
  }
}

Warning CheckConstant(const SiteNumbers& own, const SiteNumbers& usual) {
  const double value = own.Mean();
  // A value that is common elsewhere, as 0 in a sparse column, may be real.
  const bool common = usual.RowsOf(value) > 0.2 * usual.rows ||
                      (usual.frequent.empty() && value == usual.low);
  if (own.Deviation() > 0 || common) return {};
  // Zeros that the other site has, too, may have been removed from `usual`.
  const SiteNumbers all = *SiteNumbersOf(usual.site, false);
  const bool is_strong =
      value == 0 && all.Mean() > kDeviationsAboveZero * all.Deviation();
  return SiteFinding(own.site,
                     absl::StrFormat("%s is %g in every row, but varies at %s "
                                     "(mean %.4g), so it may not have "
                                     "been measured%s",
                                     ColumnAtSite(own.site), value,
                                     Printable(usual.site.client), usual.Mean(),
                                     AsMissing(own, absl::StrCat(value))),
                     is_strong);
}

// A change of unit multiplies the mean and the deviation by the same factor.
Warning CheckUnit(const SiteNumbers& own, const SiteNumbers& usual) {
  if (own.doubtful || !own.IsMeasurement()) return {};
  const auto times = [](double ratio) { return std::max(ratio, 1 / ratio); };
  const double factor = usual.Mean() / own.Mean();
  const double spread = usual.Deviation() / own.Deviation();
  const double gap = std::fabs(usual.Mean() - own.Mean());
  const double apart = gap / (usual.Deviation() + own.Deviation());
  const auto has_clear_mean = [](const SiteNumbers& numbers) {
    return std::fabs(numbers.Mean()) * std::sqrt(numbers.rows) >
           5 * numbers.Deviation();
  };
  const bool scaled = factor > 0 && times(factor / spread) < 2 &&
                      has_clear_mean(own) && has_clear_mean(usual) &&
                      times(factor) > (apart > 1.3 ? 1.7 : 6);
  const std::string found = absl::StrFormat(
      "%s has the mean %.4g (SD %.3g), but %.4g (SD %.3g) at %s, so ",
      ColumnAtSite(own.site), own.Mean(), own.Deviation(), usual.Mean(),
      usual.Deviation(), Printable(usual.site.client));
  if (std::fabs(gap - kSpreadsheetEpoch) < 3650 && apart > 1.5 &&
      times(spread) < 2) {
    return SiteFinding(
        own.site,
        absl::StrCat(found,
                     "one of them may have a spreadsheet's serial numbers "
                     "in place of dates; export dates as 2026-12-23"),
        /*is_strong=*/true);
  }
  // In a column that is centred near 0, only the deviations show the unit.
  if (scaled || (times(spread) > 30 && usual.IsMeasurement())) {
    // Other patients would also change the shape of the distribution.
    const bool is_strong = scaled && times(factor) > 1.9 &&
                           times(factor / spread) < 1.4 &&
                           apart > (times(factor) > 6 ? 0.5 : 1.5);
    return SiteFinding(
        own.site,
        absl::StrCat(
            found, "they may use different units",
            SiteRemedy(own.site, *own.origins, "scale",
                       {absl::StrFormat(
                           "FACTOR (the exact conversion factor, about %.3g)",
                           scaled ? factor : spread)})),
        is_strong);
  }
  if (apart < 5) return {};
  return SiteFinding(
      own.site,
      absl::StrCat(found,
                   "they may use different scales, like °C and °F; if that "
                   "is a mistake, convert the values in the file"));
}

}  // namespace

std::optional<double> UnitRatio(const ClientColumn& site,
                                const ClientColumn& other) {
  const auto own = SiteNumbersOf(site, false);
  const auto usual = SiteNumbersOf(other, false);
  if (!own || !usual || !own->IsMeasurement() || !usual->IsMeasurement())
    return std::nullopt;
  const double size =
      std::sqrt(own->square_sum / own->rows / usual->square_sum * usual->rows);
  const double spread = own->Deviation() / usual->Deviation();
  return size < 3 * spread && spread < 3 * size ? size : 1;
}

std::optional<double> UnitRatio(const ClientColumn& site,
                                const v1::PreparedNumber& pooled) {
  const auto own = SiteNumbersOf(site, false);
  if (!own || !own->IsMeasurement() || pooled.log()) return std::nullopt;
  return std::sqrt(own->square_sum / own->rows) /
         std::hypot(pooled.offset(), pooled.scale());
}

bool IsDwarfed(const ClientColumn& site, const v1::PreparedNumber& pooled) {
  if (UnitRatio(site, pooled).value_or(1) > 1.0 / 8) return false;
  // A skewed column has its few large values at some sites only.
  const SiteNumbers own = *SiteNumbersOf(site, false);
  return own.Deviation() < own.Mean() && 8 * own.Deviation() < pooled.scale();
}

bool IsOversized(const ClientColumn& site, const v1::PreparedNumber& pooled) {
  if (UnitRatio(site, pooled).value_or(1) < 4) return false;
  const SiteNumbers own = *SiteNumbersOf(site, false);
  return own.Deviation() < own.Mean() && own.Deviation() > 4 * pooled.scale();
}

bool HasOnlyZeros(const ClientColumn& site, const v1::PreparedNumber& pooled) {
  const auto own = SiteNumbersOf(site, false);
  // If half of all rows are 0, the deviation is a little above the mean. A site
  // may well lack flags or small counts.
  return own && own->rows >= kFewestNumbers && own->square_sum == 0 &&
         pooled.offset() >= 10 && pooled.offset() > 0.9 * pooled.scale();
}

Warnings CheckSiteEvents(const std::vector<ClientColumn>& sites) {
  std::vector<SiteNumbers> all;
  for (const ClientColumn& site : sites) {
    std::optional<SiteNumbers> numbers = SiteNumbersOf(site, false);
    // Only 0 and 1 are their own squares.
    if (numbers && numbers->rows >= kFewestNumbers &&
        numbers->sum == numbers->square_sum) {
      all.push_back(*std::move(numbers));
    }
  }
  std::ranges::stable_sort(all, {}, &SiteNumbers::Mean);
  Warnings warnings;
  for (const SiteNumbers& own : all) {
    const SiteNumbers& usual = all[(all.size() - 1) / 2];
    const double gap = std::fabs(own.Mean() - usual.Mean());
    const double gap_if_exchanged = std::fabs(1 - own.Mean() - usual.Mean());
    if (gap < 0.4 || gap_if_exchanged > 0.15) continue;
    warnings.push_back(SiteFinding(
        own.site,
        absl::StrFormat("%s is 1 or yes in %.0f %% of the rows, but in %.0f %% "
                        "at %s, so one of "
                        "them may have exchanged its two values",
                        ColumnAtSite(own.site), 100 * own.Mean(),
                        100 * usual.Mean(), Printable(usual.site.client))));
  }
  return warnings;
}

Warnings CheckSiteNumbers(const std::vector<ClientColumn>& sites, bool log,
                          const ColumnOrigins& origins) {
  Warnings warnings;
  std::vector<SiteNumbers> all;
  for (const ClientColumn& site : sites) {
    std::optional<SiteNumbers> numbers = SiteNumbersOf(site, log);
    if (!numbers || numbers->rows < kFewestNumbers) continue;
    numbers->origins = &origins;
    RemoveCodes(*numbers, warnings);
    all.push_back(*std::move(numbers));
  }
  // The sites are compared with the one that has the median mean; of two in the
  // middle, with the larger one, or else the first.
  std::vector<const SiteNumbers*> measured;
  for (const SiteNumbers& numbers : all) {
    if (numbers.IsMeasurement() && !numbers.doubtful &&
        std::isfinite(numbers.Mean())) {
      measured.push_back(&numbers);
    }
  }
  if (measured.empty()) return warnings;
  std::ranges::stable_sort(measured, {}, &SiteNumbers::Mean);
  const auto [first, second] = std::minmax(measured[(measured.size() - 1) / 2],
                                           measured[measured.size() / 2]);
  const SiteNumbers& usual = second->rows > first->rows ? *second : *first;
  for (const SiteNumbers& own : all) {
    warnings.push_back(CheckConstant(own, usual));
    warnings.push_back(CheckUnit(own, usual));
  }
  std::erase_if(warnings, [](const Warning& w) { return w.text.empty(); });
  return warnings;
}

}  // namespace parley
