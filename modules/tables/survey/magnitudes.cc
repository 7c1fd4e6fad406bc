#include "modules/tables/survey/magnitudes.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/config/model_options.h"
#include "common/config/workload.h"
#include "common/features/outliers.h"
#include "modules/tables/csv/csv_rows.h"

namespace parley {
namespace {

// Magnitudes are from -kMostMagnitude to kMostMagnitude.
constexpr int kMostMagnitude = 128;
constexpr int kMagnitudes = 2 * kMostMagnitude + 1;
constexpr size_t kFewestRows = 10;

// Reorders `values`, and returns the one below which `share` of them are.
double Quantile(std::vector<double>& values, double share) {
  const auto place =
      values.begin() +
      static_cast<int64_t>(share * static_cast<double>(values.size()));
  std::ranges::nth_element(values, place);
  return *place;
}

}  // namespace

std::optional<int> MagnitudeOf(const CsvOptions& csv) {
  constexpr size_t kMostRows = 1000;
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
      // A row of an exported model may have targets, of which PyTorch ignores
      // -100.
      if (rows->row()[column].ToNumber(x) == nullptr && x != -100) {
        size = std::max(size, std::abs(x));
      }
    }
  }
  if (largest.size() < kFewestRows) return std::nullopt;
  const double median = Quantile(largest, 0.5);
  if (!std::isnormal(median)) return std::nullopt;
  return std::ilogb(median);
}

void MeasureOutcome(const std::vector<double>& outcomes,
                    const v1::RunConfig& config, v1::DataSummary& summary) {
  const v1::Data& data = config.data();
  // With data.prepare, the sums of a site say more, unless they are masked.
  const bool is_compared_otherwise =
      data.has_prepare() && !config.privacy().has_secure_sum();
  if (is_compared_otherwise || !ComparesUnits(config) ||
      TargetKindOf(config.model()) != TargetKind::kReal ||
      WorkloadOf(config).answers != Workload::Answers::kUpdates) {
    return;
  }
  // A zero is the same in every unit, and a site may have many of them.
  std::vector<double> values;
  std::ranges::copy_if(outcomes, std::back_inserter(values),
                       [](double value) { return std::isnormal(value); });
  if (values.size() < kFewestRows) return;
  const double spread = Quantile(values, 0.75) - Quantile(values, 0.25);
  if (!std::isnormal(spread)) return;
  for (double& value : values) value = std::abs(value);
  const auto exponent = [](double value) {
    return static_cast<int>(std::floor(2 * std::log2(value)));
  };
  summary.set_outcome_size(exponent(Quantile(values, 0.5)));
  summary.set_outcome_spread(exponent(spread));
}

Magnitudes::Magnitudes(const std::vector<int64_t>& counts) {
  if (std::ssize(counts) != int64_t{kKinds} * kMagnitudes) return;
  for (int i = 0; i < std::ssize(counts); ++i) {
    if (counts[i] != 0) {
      sites_[i / kMagnitudes][i % kMagnitudes - kMostMagnitude] = "";
    }
  }
}

std::vector<int64_t> Magnitudes::CountsOf(const v1::DataSummary& summary) {
  Magnitudes own;
  own.Add("", summary);
  std::vector<int64_t> counts(size_t{kKinds} * kMagnitudes);
  for (int kind = 0; kind < kKinds; ++kind) {
    for (const auto& [magnitude, site] : own.sites_[kind]) {
      counts[kind * kMagnitudes + kMostMagnitude + magnitude] = 1;
    }
  }
  return counts;
}

void Magnitudes::Add(const std::string& site, const v1::DataSummary& summary) {
  const auto add = [&](Kind kind, int64_t magnitude) {
    sites_[kind].emplace(
        std::clamp<int64_t>(magnitude, -kMostMagnitude, kMostMagnitude), site);
  };
  if (summary.has_magnitude()) add(kFeatures, summary.magnitude());
  if (summary.has_outcome_size()) {
    add(kOutcomeSize, summary.outcome_size());
    add(kOutcomeSpread, summary.outcome_spread());
    add(kOutcomeProduct,
        int64_t{summary.outcome_size()} + summary.outcome_spread());
  }
}

int Magnitudes::Gap(Kind kind) const {
  const std::map<int, std::string>& sites = sites_[kind];
  return sites.empty() ? 0 : sites.rbegin()->first - sites.begin()->first;
}

std::string Magnitudes::WhereLarger(Kind kind) const {
  const std::string& low = sites_[kind].begin()->second;
  const std::string& high = sites_[kind].rbegin()->second;
  return absl::StrCat(" times as large at ",
                      high.empty() ? "one site" : Printable(high), " as at ",
                      low.empty() ? "another" : Printable(low));
}

absl::Status Magnitudes::Check(const v1::RunConfig& config) const {
  constexpr int kLeastFeatureGap = 5;  // The factor is then above 16.
  // These factors are then above 2.8 and 5.6. Other patients may halve a
  // typical outcome, and a unit that is ten times larger still has both gaps.
  constexpr int kLeastSizeGap = 4, kLeastSpreadGap = 6;
  if (!ComparesUnits(config)) return absl::OkStatus();
  std::string difference;
  // A standardized row's largest feature is below 4, and hardly ever 16.
  const std::map<int, std::string>& features = sites_[kFeatures];
  const bool is_partly_scaled = !features.empty() &&
                                features.begin()->first <= 1 &&
                                features.rbegin()->first >= 4;
  if (Gap(kFeatures) >= kLeastFeatureGap || is_partly_scaled) {
    difference =
        absl::StrCat("a typical row's largest feature is about ",
                     std::exp2(Gap(kFeatures)), WhereLarger(kFeatures));
  } else if (Gap(kOutcomeSize) >= kLeastSizeGap &&
             Gap(kOutcomeSpread) >= kLeastSpreadGap &&
             Gap(kOutcomeProduct) >= kLeastSizeGap + kLeastSpreadGap) {
    // Other patients change the size or the spread, and another unit changes
    // both in the same direction.
    difference = absl::StrCat("a typical outcome is about ",
                              std::round(std::exp2(Gap(kOutcomeSize) / 2.0)),
                              WhereLarger(kOutcomeSize));
  } else {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      absl::StrCat("the sites seem to have different units: ", difference, "; ",
                   UnitAdvice(config.has_gossip())));
}

}  // namespace parley
