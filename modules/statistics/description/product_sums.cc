#include "modules/statistics/description/product_sums.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"

namespace parley {
namespace {

// Returns doubles that add up to the sum's first 200 bits.
std::array<double, 4> ExpansionOf(ExactSum sum) {
  std::array<double, 4> parts = {};
  for (double& part : parts) {
    part = sum.ToDouble();
    sum.Add(-part);
  }
  return parts;
}

}  // namespace

double CenteredProduct(const ExactSum& total, const ExactSum& x,
                       const ExactSum& y, const ExactSum& xy) {
  ExactSum result;
  for (const double a : ExpansionOf(total)) {
    for (const double b : ExpansionOf(xy)) result.AddProduct(a, b);
  }
  for (const double a : ExpansionOf(x)) {
    for (const double b : ExpansionOf(y)) result.AddProduct(-a, b);
  }
  return result.ToDouble() / total.ToDouble();
}

LeverageGuard::LeverageGuard(double most, absl::Span<const int64_t> persons,
                             const std::vector<int64_t>& rows, int64_t min_rows)
    : most_(most) {
  if (most_ >= 1 || std::ssize(rows) < min_rows) return;
  rows_ = rows;
  absl::flat_hash_map<int64_t, int64_t> numbers;
  for (const int64_t row : rows) {
    const int64_t next = std::ssize(persons_);
    persons_.push_back(persons.empty()
                           ? next
                           : numbers.emplace(persons[row], next).first->second);
  }
  space_ = ColumnSpace(std::ssize(rows));
  space_.Add(std::vector<double>(rows.size(), 1));
}

bool LeverageGuard::Admit(const std::vector<Column>& columns) {
  if (rows_.empty()) return true;
  ColumnSpace wider = space_;
  std::vector<double> values(rows_.size());
  for (const Column& column : columns) {
    std::ranges::transform(rows_, values.begin(), column);
    double mean = 0, count = 0;
    for (const double x : values) {
      if (!std::isnan(x)) mean += (x - mean) / ++count;
    }
    // The sums are exact, so a difference in the last digit matters too.
    for (double& x : values) x = std::isnan(x) ? 0 : x - mean;
    wider.Add(values);
  }
  if (wider.Isolates(persons_, most_)) return false;
  space_ = std::move(wider);
  return true;
}

}  // namespace parley
