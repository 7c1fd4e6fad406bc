#include "modules/statistics/description/value_bins.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <numeric>
#include <utility>

#include "absl/algorithm/container.h"
#include "modules/tables/prepare/quantiles.h"

namespace parley {
namespace {

constexpr double kOpenEnd = std::numeric_limits<double>::infinity();

// Values, each with its number of rows.
using CountedValues = std::vector<std::pair<double, int64_t>>;

bool AreWholeNumbers(const std::vector<double>& values) {
  return absl::c_all_of(values, [](double x) { return x == std::floor(x); });
}

// Returns a number with few decimal digits that is >= `low` and < `high`.
double RoundNumberBetween(double low, double high) {
  const int first = static_cast<int>(std::ceil(std::log10(high - low)));
  for (int exponent = first; exponent >= first - 2; --exponent) {
    const double unit = std::pow(10.0, std::abs(exponent));
    const double x = exponent < 0 ? std::ceil(low * unit) / unit
                                  : std::ceil(low / unit) * unit;
    if (x >= low && x < high) return x + 0.0;  // Not a negative zero.
  }
  return low;
}

// Returns the value that has `rank` rows before it. `values` must be sorted.
double ValueAtRank(const CountedValues& values, int64_t rank) {
  for (const auto& [value, rows] : values) {
    if ((rank -= rows) < 0) return value;
  }
  return values.back().first;
}

double QuantileOfValues(CountedValues values, double share) {
  absl::c_sort(values);
  int64_t rows = 0;
  for (const auto& value : values) rows += value.second;
  const double place = share * static_cast<double>(rows - 1);
  const double below = ValueAtRank(values, std::floor(place));
  const double above = ValueAtRank(values, std::ceil(place));
  return below == above ? below
                        : below + (above - below) * (place - std::floor(place));
}

// Spreads a bin's rows evenly. Without a mean, those of an open bin stand at
// its known end.
void SpreadBin(const ValueBin& bin, CountedValues& out) {
  double low = bin.low, high = bin.high;
  if (std::isinf(low) && std::isinf(high)) {
    if (!bin.mean) return;
    low = high = *bin.mean;
  } else if (std::isinf(low)) {
    low = 2 * bin.mean.value_or(high) - high;
  } else if (std::isinf(high)) {
    high = 2 * bin.mean.value_or(low) - low;
  }
  const int64_t points = low == high ? 1 : std::min<int64_t>(bin.rows, 16);
  if (!std::isfinite(high - low)) return;
  for (int64_t i = 0; i < points; ++i) {
    out.emplace_back(std::lerp(low, high, (i + 0.5) / points),
                     (bin.rows + i) / points);
  }
}

}  // namespace

std::vector<ValueBin> BinsByRank(std::vector<double> values, int64_t min_rows) {
  absl::c_sort(values);
  CountedValues frequent, rare;
  int64_t left = 0;  // Rows with rare values that are not yet in a bin.
  for (size_t i = 0, end = 0; i < values.size(); i = end) {
    while (end < values.size() && values[end] == values[i]) ++end;
    const auto rows = static_cast<int64_t>(end - i);
    (rows >= min_rows ? frequent : rare).emplace_back(values[i], rows);
    if (rows < min_rows) left += rows;
  }
  if (left > 0 && left < min_rows) {
    const auto least = std::ranges::min_element(
        frequent, {}, &CountedValues::value_type::second);
    left += least->second;
    rare.insert(absl::c_lower_bound(rare, *least), *least);
    frequent.erase(least);
  }

  std::vector<ValueBin> bins;
  ValueBin bin = {-kOpenEnd, kOpenEnd, 0};
  double top = kOpenEnd;
  for (const auto& [value, rows] : frequent) {
    bins.push_back({value, value, rows});
    if (rare.empty()) continue;
    if (value < rare.front().first) bin.low = value;
    if (value > rare.back().first) top = std::min(top, value);
  }
  const bool whole = AreWholeNumbers(values);
  double sum = 0;
  for (size_t i = 0; i < rare.size(); ++i) {
    const auto [value, rows] = rare[i];
    bin.rows += rows;
    sum += value * static_cast<double>(rows);
    left -= rows;
    if (left > 0 && (bin.rows < min_rows || left < min_rows)) continue;
    bin.high = left == 0 ? top : RoundNumberBetween(value, rare[i + 1].first);
    if (std::isinf(bin.high - bin.low)) {
      bin.mean = sum / static_cast<double>(bin.rows);
    }
    bins.push_back(bin);
    bin = {whole ? std::floor(bin.high) + 1 : bin.high, kOpenEnd, 0};
    sum = 0;
  }
  return bins;
}

std::vector<ValueBin> BinsOnGrid(const std::vector<double>& values,
                                 int64_t min_rows) {
  Quantiles quantiles;
  for (const double x : values) quantiles.Add(x);
  const v1::Quantiles levels = quantiles.ToProto(min_rows);
  const bool whole = AreWholeNumbers(values);
  std::vector<ValueBin> bins;
  for (int level = 0; level < levels.level_size(); ++level) {
    int64_t place = 0;
    for (int i = 0; i < levels.level(level).step_size(); ++i) {
      place += levels.level(level).step(i);
      const auto [low, high] = Quantiles::Edges(level, place);
      bins.push_back({whole ? std::ceil(low) : low,
                      whole ? std::floor(high) : high,
                      levels.level(level).rows(i)});
    }
  }
  return bins;
}

double DecimalNumber(int64_t digits, int power) {
  const double unit = std::pow(10.0, std::abs(power));
  const auto x = static_cast<double>(digits);
  return power < 0 ? x / unit : x * unit;
}

std::pair<double, double> BoundsOfRank(const std::vector<ValueBin>& bins,
                                       int64_t rank) {
  CountedValues lows, highs;
  for (const ValueBin& bin : bins) {
    lows.emplace_back(bin.low, bin.rows);
    highs.emplace_back(bin.high, bin.rows);
  }
  absl::c_sort(lows);
  absl::c_sort(highs);
  return {ValueAtRank(lows, rank), ValueAtRank(highs, rank)};
}

std::optional<BoundedQuantile> QuantileOfBins(std::vector<ValueBin> bins,
                                              int64_t rows, double share) {
  int64_t left = rows;
  for (const ValueBin& bin : bins) left -= bin.rows;
  if (left > 0) bins.push_back({-kOpenEnd, kOpenEnd, left});
  CountedValues lows, highs, spread;
  int64_t unplaced = 0;
  for (const ValueBin& bin : bins) {
    lows.emplace_back(bin.low, bin.rows);
    highs.emplace_back(bin.high, bin.rows);
    SpreadBin(bin, spread);
    if (std::isinf(bin.low) + std::isinf(bin.high) > bin.mean.has_value()) {
      unplaced += bin.rows;
    }
  }
  if (spread.empty()) return std::nullopt;
  double low = QuantileOfValues(std::move(lows), share);
  double high = QuantileOfValues(std::move(highs), share);
  if (!std::isfinite(low)) low = -kOpenEnd;
  if (!std::isfinite(high)) high = kOpenEnd;
  if (std::isinf(high - low) && 3 * unplaced > rows) return std::nullopt;
  const double estimate = QuantileOfValues(std::move(spread), share);
  return BoundedQuantile{std::max(low, std::min(estimate, high)), low, high};
}

}  // namespace parley
