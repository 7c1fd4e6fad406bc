#include "common/report/noised_scores.h"

#include <algorithm>
#include <cmath>

#include "absl/strings/str_cat.h"
#include "common/config/dp_target.h"
#include "common/config/goals.h"
#include "common/config/model_options.h"

namespace parley {

std::map<std::string, double> NoisedScores(const v1::RunConfig& config,
                                           const std::array<double, 3>& counts,
                                           double noise_multiplier,
                                           double noises) {
  // One unit changes the three counts by a norm of at most √3.
  const double deviation = noise_multiplier * std::sqrt(3 * noises);
  const double units = counts[0];
  std::map<std::string, double> scores;
  if (!(units > 3 * deviation)) return scores;
  const auto report = [&](const char* name, double sum, double scale) {
    const double mean = std::clamp(sum / units, 0.0, 1.0);
    scores[name] = scale * mean;
    // The sum and the number of units have independent noise.
    scores[absl::StrCat(name, kNoiseSuffix)] =
        scale * std::hypot(1, mean) * deviation / units;
  };
  // If a custom model has no accuracy, its count is only noise.
  if (config.model().has_custom()
          ? counts[1] > 3 * deviation
          : TargetKindOf(config.model()) != TargetKind::kReal) {
    report("accuracy", counts[1], 1);
  }
  report("loss", counts[2], MaxUnitLoss(config.privacy().dp()));
  return scores;
}

}  // namespace parley
