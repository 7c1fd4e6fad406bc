#include "modules/tables/survey/magnitudes.h"

#include <algorithm>
#include <cmath>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/features/outliers.h"
#include "modules/tables/csv/csv_rows.h"

namespace parley {

std::optional<int> MagnitudeOf(const CsvOptions& csv) {
  constexpr size_t kFewestRows = 10, kMostRows = 1000;
  // A single column may rightly differ that much between sites.
  constexpr size_t kFewestFeatures = 3;
  absl::StatusOr<CsvRows> rows = CsvRows::Open(csv);
  if (!rows.ok() || rows->layout().features.size() < kFewestFeatures)
    return std::nullopt;
  std::vector<double> largest;
  while (largest.size() < kMostRows && rows->Next().value_or(false)) {
    double& size = largest.emplace_back();
    for (const size_t column : rows->layout().features) {
      double x = 0;
      if (rows->row()[column].ToNumber(x) == nullptr)
        size = std::max(size, std::abs(x));
    }
  }
  if (largest.size() < kFewestRows) return std::nullopt;
  const auto median = largest.begin() + std::ssize(largest) / 2;
  std::nth_element(largest.begin(), median, largest.end());
  if (!std::isnormal(*median)) return std::nullopt;
  return std::clamp(std::ilogb(*median), -kMostMagnitude, kMostMagnitude);
}

absl::Status CheckMagnitudes(const std::map<int, std::string>& sites,
                             const v1::RunConfig& config) {
  constexpr int kLeastGap = 5;  // The factor is then above 16.
  if (sites.empty() || !ComparesUnits(config)) return absl::OkStatus();
  const auto& [low, low_site] = *sites.begin();
  const auto& [high, high_site] = *sites.rbegin();
  if (high - low < kLeastGap) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "the sites have different units: a typical row's largest feature is "
      "about ",
      std::ldexp(1.0, high - low), " times as large at ",
      high_site.empty() ? "one site" : Printable(high_site), " as at ",
      low_site.empty() ? "another" : Printable(low_site), "; ",
      UnitAdvice(config.has_gossip())));
}

}  // namespace parley
