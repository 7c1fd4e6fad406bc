#include "client/session/scale_check.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/tasks/failure_marks.h"
#include "common/features/outliers.h"

namespace parley {
namespace {

constexpr int64_t kFewestRows = 20;
// A small site with large numbers pulls the pooled size halfway towards its
// own, so this is less than the factor between two sites.
constexpr double kLeastFactor = 8;
// The sample is spread evenly over the rows, which may be sorted.
constexpr int64_t kSampledRows = 1000;

bool IsStandardized(const v1::Data& data) {
  return data.prepare().has_auto_() && data.formula().empty() &&
         std::ranges::none_of(data.prepare().column(),
                              &v1::PrepareColumn::has_number);
}

// Returns the root mean square of a column's original values, divided by that
// of all sites. Flags and sparse columns have none, since they show no unit.
std::optional<double> RatioOf(const std::vector<double>& values,
                              const v1::PreparedNumber& as) {
  const auto [low, high] = std::ranges::minmax(values);
  const auto extremes =
      std::ranges::count(values, low) + std::ranges::count(values, high);
  if (as.log() || 2 * extremes > std::ssize(values)) return std::nullopt;
  double squares = 0;
  for (const double x : values)
    squares += std::pow(x * as.scale() + as.offset(), 2);
  return std::sqrt(squares / static_cast<double>(values.size())) /
         std::hypot(as.offset(), as.scale());
}

}  // namespace

template <typename T>
absl::Status CheckScale(const v1::RunConfig& config, const Batch<T>& rows) {
  if (!config.privacy().has_secure_sum() ||
      !config.aggregation().leave_out_outliers() ||
      !IsStandardized(config.data())) {
    return absl::OkStatus();
  }
  if (rows.dense == nullptr || rows.rows < kFewestRows) return absl::OkStatus();
  const int64_t count = std::min(rows.rows, kSampledRows);
  std::vector<double> ratios, values(count);
  int64_t feature = 0;
  for (const v1::PreparedColumn& as : config.data().prepare().prepared()) {
    if (as.has_text()) {
      feature += as.text().text_size() + (as.text().others() ? 1 : 0);
      continue;
    }
    for (int64_t i = 0; i < count; ++i)
      values[i] = rows.dense[i * rows.rows / count * rows.features + feature];
    if (const auto ratio = RatioOf(values, as.number()))
      ratios.push_back(*ratio);
    feature += as.number().indicator() ? 2 : 1;
  }
  const auto factor = CommonUnitFactor(std::move(ratios), kLeastFactor);
  if (!factor) return absl::OkStatus();
  return Marked(
      absl::FailedPreconditionError(absl::StrCat(
          "in most columns, this site's numbers are over ", kLeastFactor,
          " times ", *factor < 1 ? "smaller" : "larger",
          " than those of all sites together, so it or another site has other "
          "units; ",
          UnitAdvice(/*gossips=*/false))),
      kPublicMark);
}

template absl::Status CheckScale(const v1::RunConfig&, const Batch<float>&);
template absl::Status CheckScale(const v1::RunConfig&, const Batch<double>&);

}  // namespace parley
