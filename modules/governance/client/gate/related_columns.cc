#include "modules/governance/client/gate/related_columns.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <set>

#include "modules/tables/csv/csv_rows.h"

namespace parley {
namespace {

constexpr int kRelatedRows = 200;
constexpr size_t kMaxRelatedColumns = 100;
constexpr size_t kLeastEvidence = 10;  // Rows, and different values.

// Returns whether c = factor * a + b, up to rounding, wherever all have values.
bool AddsUp(double factor, const std::vector<double>& a,
            const std::vector<double>& b, const std::vector<double>& c) {
  size_t rows = 0;
  for (size_t i = 0; i < a.size(); ++i) {
    const double error = std::abs(factor * a[i] + b[i] - c[i]);
    if (error > (b[i] == 0 ? 1e-3 : 1e-6) * std::abs(factor * a[i]))
      return false;
    if (!std::isnan(error) && a[i] != 0) ++rows;
  }
  return rows >= kLeastEvidence;
}

}  // namespace

std::vector<size_t> FindRelatedColumns(CsvOptions csv) {
  csv.without_target = true;
  csv.skip_missing = false;
  absl::StatusOr<CsvRows> rows = CsvRows::Open(csv);
  if (!rows.ok()) return {};
  std::vector<std::vector<double>> values(rows->layout().file_columns);
  for (int row = 0; row < kRelatedRows && rows->Next().value_or(false); ++row) {
    for (size_t j = 0; j < values.size(); ++j) {
      double& x = values[j].emplace_back();
      if (rows->row()[j].ToNumber(x) != nullptr) x = NAN;
    }
  }
  std::vector<size_t> first(values.size()), measured;
  std::iota(first.begin(), first.end(), 0);
  for (size_t j = 0; j < values.size() && measured.size() < kMaxRelatedColumns;
       ++j) {
    std::set<double> distinct;
    std::ranges::copy_if(values[j], std::inserter(distinct, distinct.end()),
                         [](double x) { return !std::isnan(x); });
    if (distinct.size() >= kLeastEvidence) measured.push_back(j);
  }
  const auto join = [&first](size_t a, size_t b) {
    const auto [low, high] = std::minmax({first[a], first[b]});
    std::ranges::replace(first, high, low);
  };
  const std::vector<double> zeros(kRelatedRows);
  for (const size_t a : measured) {
    for (const size_t c : measured) {
      double factor = NAN;
      for (size_t i = 0; i < values[a].size() && !std::isnormal(factor); ++i)
        factor = values[c][i] / values[a][i];
      if (AddsUp(factor, values[a], zeros, values[c])) join(a, c);
      for (const size_t b : measured) {
        if (a == c || !AddsUp(1, values[a], values[b], values[c])) continue;
        join(a, b);
        join(a, c);
      }
    }
  }
  return first;
}

}  // namespace parley
