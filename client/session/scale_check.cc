#include "client/session/scale_check.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/tasks/failure_marks.h"
#include "common/features/outliers.h"

namespace parley {
namespace {

constexpr int64_t kFewestRows = 20;
// The sample is spread evenly over the rows, which may be sorted.
constexpr int64_t kSampledRows = 1000;

bool IsStandardized(const v1::Data& data) {
  return data.prepare().has_auto_() && data.formula().empty() &&
         std::ranges::none_of(data.prepare().column(),
                              &v1::PrepareColumn::has_number);
}

double DeviationOf(const std::vector<double>& values) {
  const auto count = static_cast<double>(values.size());
  const double mean = std::reduce(values.begin(), values.end()) / count;
  double squares = 0;
  for (const double x : values) squares += (x - mean) * (x - mean);
  return std::sqrt(squares / count);
}

}  // namespace

template <typename T>
absl::Status CheckScale(const v1::RunConfig& config, const Batch<T>& rows) {
  const bool is_guarded = config.aggregation().leave_out_outliers() ||
                          config.gossip().leave_out_outliers();
  if (!is_guarded || !IsStandardized(config.data())) return absl::OkStatus();
  if (rows.dense == nullptr || rows.rows < kFewestRows) return absl::OkStatus();
  const int64_t count = std::min(rows.rows, kSampledRows);
  int64_t measurements = 0, shrunk = 0, stretched = 0;
  std::vector<double> values(count);
  for (int64_t feature = 0; feature < rows.features; ++feature) {
    for (int64_t i = 0; i < count; ++i)
      values[i] = rows.dense[i * rows.rows / count * rows.features + feature];
    // Categories and flags have at most two values, and no unit.
    const auto range = std::ranges::minmax(values);
    const auto is_extreme = [&range](double x) {
      return x == range.min || x == range.max;
    };
    if (std::ranges::all_of(values, is_extreme)) continue;
    ++measurements;
    const double deviation = DeviationOf(values);
    if (deviation * kOutlierFactor < 1) ++shrunk;
    if (deviation > kOutlierFactor) ++stretched;
  }
  if (2 * std::max(shrunk, stretched) <= measurements) return absl::OkStatus();
  return Marked(
      absl::FailedPreconditionError(absl::StrCat(
          "most numeric columns vary over ", kOutlierFactor, " times ",
          shrunk > stretched ? "less" : "more",
          " here than over all sites, so some site has other units; convert "
          "its columns with scale=COLUMN:FACTOR, or set ",
          config.has_gossip() ? "gossip" : "aggregation",
          ".leave_out_outliers: false if the data is right")),
      kPublicMark);
}

template absl::Status CheckScale(const v1::RunConfig&, const Batch<float>&);
template absl::Status CheckScale(const v1::RunConfig&, const Batch<double>&);

}  // namespace parley
