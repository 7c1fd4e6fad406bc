#include "common/features/outliers.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"

namespace parley {

UpdateSize SizeOfUpdate(double norm, double steps, double rows) {
  return {norm, norm / std::max(1.0, steps), norm * rows};
}

bool VouchesFor(const UpdateSize& other, const UpdateSize& update) {
  // A client that states no norm, or has not moved, gives no scale.
  if (!(other[0] > 0)) return true;
  for (size_t i = 0; i < update.size(); ++i) {
    if (!(update[i] > kOutlierFactor * other[i])) return true;
  }
  return false;
}

bool CouldRuinModel(double norm, double model_norm, double earlier) {
  constexpr double kHarmlessShare = 0.1;
  return norm > kHarmlessShare * model_norm && norm > kOutlierFactor * earlier;
}

bool OutlierRounds::Add(int64_t round) {
  constexpr size_t kTimes = 3;
  constexpr int64_t kWithinRounds = 10;
  std::erase_if(recent_, [round](int64_t earlier) {
    return earlier <= round - kWithinRounds;
  });
  recent_.push_back(round);
  return recent_.size() >= kTimes;
}

std::string OutlierFailure(const std::string& site, const char* setting) {
  return absl::StrCat("the update of ", site,
                      " is far larger than all others; check the scale and the "
                      "units of its data and the step size, or set ",
                      setting, " to false if they are right");
}

std::optional<double> CommonUnitFactor(std::vector<double> ratios) {
  constexpr double kLeastFactor = 8;
  constexpr size_t kFewestColumns = 3;
  constexpr double kTolerance = 2.5;
  if (ratios.size() < kFewestColumns) return std::nullopt;
  std::ranges::sort(ratios);
  const double median = ratios[ratios.size() / 2];
  const auto alike = std::ranges::count_if(ratios, [median](double ratio) {
    return ratio < median * kTolerance && median < ratio * kTolerance;
  });
  const bool is_large = median > kLeastFactor || median * kLeastFactor < 1;
  // A site that has standardized its columns has another factor in each.
  constexpr size_t kFewestUnlikeColumns = 5;
  const auto large = std::ranges::count_if(ratios, [median](double ratio) {
    return median > 1 ? ratio > kLeastFactor : ratio * kLeastFactor < 1;
  });
  const auto odd =
      ratios.size() < kFewestUnlikeColumns ? alike : std::max(alike, large);
  if (!is_large || 3 * odd <= 2 * std::ssize(ratios)) return std::nullopt;
  return median;
}

bool ComparesUnits(const v1::RunConfig& config) {
  const auto is_off = [](const auto& settings) {
    return settings.has_leave_out_outliers() && !settings.leave_out_outliers();
  };
  return HasModel(config) && !config.evaluation().only() &&
         !is_off(config.aggregation()) && !is_off(config.gossip());
}

bool NeedsEverySite(const v1::RunConfig& config) {
  return NeedsItsSites(config) ||
         (config.local().has_lbfgs() && !config.data().has_train());
}

std::string UnitAdvice(bool gossips) {
  return absl::StrCat(
      "the site whose units are wrong can convert each column with "
      "csv:FILE,scale=COLUMN:FACTOR; if the data is right, set ",
      gossips ? "gossip" : "aggregation", ".leave_out_outliers: false");
}

}  // namespace parley
