#include "modules/tables/prepare/measurements.h"

#include <algorithm>
#include <array>
#include <cmath>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"

namespace parley {
namespace {

// What a spreadsheet's serial number of a date exceeds its days since 1970 by.
constexpr double kSpreadsheetEpoch = 25569;

double Times(double ratio) { return std::max(ratio, 1 / ratio); }

bool HasClearMean(const Measurement& x) {
  return std::abs(x.mean) * std::sqrt(x.rows) > 5 * x.deviation;
}

// Only the body's temperature is certain. Weights in kilograms and pounds, or
// the ages of children and adults, can have such means too.
bool AreCelsiusAndFahrenheit(const Measurement& c, const Measurement& f) {
  return std::abs(c.mean - 37.5) < 3 && c.deviation < 2.5 &&
         std::abs(1.8 * c.mean + 32 - f.mean) < 6;
}

// Among standardized rows, hardly any can be this far out, let alone a site.
bool IsUnscaledBeside(const Measurement& raw, const Measurement& scaled) {
  const bool is_standardized =
      std::abs(scaled.mean) < 0.5 && Times(scaled.deviation) < 1.4;
  return is_standardized && std::hypot(raw.mean, raw.deviation) > 8;
}

}  // namespace

bool IsMissingCode(double x) {
  constexpr std::array kCodes = {999999, -99999, 99999, -9999, 9999, 8888, -999,
                                 999,    888,    -99,   99,    -88,  -9};
  if (x == -1 || x == 9 || std::abs(x) == 99.9 || std::abs(x) == 999.9)
    return true;
  // Several reasons for a missing value get neighbouring codes, such as 98
  // and 99.
  return x == std::floor(x) && std::ranges::any_of(kCodes, [x](double code) {
           const double steps = code < 0 ? x - code : code - x;
           return steps >= 0 && steps <= 2;
         });
}

Measurement Measurement::OfSums(double rows, double sum, double squares) {
  const double mean = sum / rows, variance = squares / rows - mean * mean;
  // A variance within rounding error counts as 0.
  return {rows, mean, variance > 1e-12 * mean * mean ? std::sqrt(variance) : 0};
}

Measurement Measurement::WithoutLog(bool log, const std::string& column) const {
  if (!log && !column.starts_with("log(")) return *this;
  // To first order, around the geometric mean.
  return {rows, std::exp(mean) - (log ? 1 : 0), std::exp(mean) * deviation};
}

Mismatch CompareMeasurements(const Measurement& own, const Measurement& usual,
                             bool is_outcome) {
  if (AreCelsiusAndFahrenheit(own, usual) ||
      AreCelsiusAndFahrenheit(usual, own)) {
    return {Mismatch::kFahrenheit, true};
  }
  if (IsUnscaledBeside(own, usual) || IsUnscaledBeside(usual, own)) {
    return {Mismatch::kStandardized, true};
  }
  const double factor = usual.mean / own.mean;
  const double spread = usual.deviation / own.deviation;
  const double gap = std::abs(usual.mean - own.mean);
  const double apart = gap / (usual.deviation + own.deviation);
  if (std::abs(gap - kSpreadsheetEpoch) < 3650 && apart > 1.5 &&
      Times(spread) < 2) {
    return {Mismatch::kSerialDates, true};
  }
  // A change of unit multiplies the mean and the deviation by the same factor.
  // Other patients would also change the shape of the distribution.
  const double reshaped = Times(factor / spread);
  if (factor > 0 && reshaped < 2 && HasClearMean(own) && HasClearMean(usual) &&
      Times(factor) > (apart > 1.3 ? 1.7 : 6)) {
    const bool is_apart = apart > (Times(factor) > 6 ? 0.5 : 1.5);
    const bool is_strong =
        (Times(factor) > 1.9 && reshaped < 1.4 && is_apart) ||
        Times(factor) > 300 ||
        (is_outcome && apart > 1.3 &&
         std::min(Times(factor), Times(spread)) > 4);
    return {Mismatch::kUnit, is_strong, factor};
  }
  // Other patients and another unit together change the shape too.
  const double least = std::min(Times(factor), Times(spread));
  const bool scales_both = factor > 0 && (factor > 1) == (spread > 1) &&
                           HasClearMean(own) && HasClearMean(usual);
  if (scales_both && least > (apart > 1.3 ? 4 : 100)) {
    return {Mismatch::kUnit, least > 100 || is_outcome, spread};
  }
  // In a column that is centred near 0, only the deviations show the unit.
  if (Times(spread) > 30) return {Mismatch::kUnit, false, spread};
  return {apart < 5 ? Mismatch::kNone : Mismatch::kScale};
}

std::string Mismatch::Advice(const std::string& column,
                             const ColumnOrigins& origins,
                             bool tells_factor) const {
  switch (kind) {
    case kFahrenheit:
      return "one of them has °F and the other °C; no factor converts these, "
             "so correct the file with °C = (°F - 32) / 1.8";
    case kSerialDates:
      return "one of them may have serial numbers in place of dates, as a "
             "spreadsheet writes them; export dates as 2026-12-23";
    case kStandardized:
      return "only one of them seems to be standardized; export the same "
             "values at all sites";
    case kUnit:
      return absl::StrCat(
          "they may use different units",
          origins.Advise(
              column, "scale",
              {tells_factor ? absl::StrFormat("FACTOR (the exact conversion "
                                              "factor, about %.3g)",
                                              factor)
                            : "FACTOR"}));
    default:
      return "they may use different scales, like °C and K; if that is a "
             "mistake, convert the values in the file";
  }
}

}  // namespace parley
