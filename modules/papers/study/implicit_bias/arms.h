// Groups the cells of a study that differ only in their seed into arms.
#ifndef PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_ARMS_H_
#define PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_ARMS_H_

#include <map>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "common/config/ranges.h"
#include "modules/papers/study/implicit_bias/plan.h"
#include "modules/statistics/math/interval.h"

namespace parley::implicit_bias {

struct StudyResults;

// A gap or relative distance up to this value counts as rounding error.
inline constexpr double kExact = 1e-10;

// The point or direction to which centralized training converges.
enum class Limit { kNone, kMaxMargin, kMinimum, kInterpolator, kLeastSquares };

// Seeds whose data has a different kind of limit form a separate arm.
// Partitions are chosen rather than sampled, so they are never averaged.
struct Arm {
  StudyPoint point;  // of its first seed
  Limit limit = Limit::kNone;
  std::string sweep;  // "Local-GD, η = 0.5": the name without the level
  std::string level;  // "L = 16", "ln λ = -100"
  std::vector<int> cells = {};  // the finished cells
  // Final values, under the names in README.md. Each has one entry per
  // seed of the study, so that arms can be paired; NaN if it is missing.
  std::map<std::string, std::vector<double>> numbers = {};

  std::string name() const;
  // Returns the name of the distance to the limit: "gap" or "distance".
  std::string measure() const;

  absl::Span<const double> Values(const std::string& name) const;
  bool Has(const std::string& name) const;
  Interval Of(const std::string& name) const;  // by OverSeeds
  // Return the minimum and maximum over seeds, or NaN if there are no values.
  double Least(const std::string& name) const;
  double Most(const std::string& name) const;
  bool IsRounding(const std::string& name) const;  // in every seed
  // Formats Of(name), with the seed count if some cells lack the value.
  // Rounding error is formatted as a bound for all seeds: "below 1e-13".
  std::string Text(const std::string& name) const;
  // Formats the range from Least to Most, such as "0.2 to 0.3".
  std::string Range(const std::string& name) const;
};

// Returns the geometric mean, with 0 counted as 1e-16, for gaps, distances and
// other values that vary by factors, and the arithmetic mean otherwise.
Interval OverSeeds(const std::string& name, absl::Span<const double> values);

// Returns the ratio of a's measure to b's, paired by seed.
Interval PairedRatio(const Arm& a, const Arm& b);

// Returns the arms in the order of the study file.
std::vector<Arm> ArmsOf(const StudyResults& results);

// Returns the arm that a report describes first, chosen independently of the
// results: the largest L or smallest λ in the first sweep of that algorithm.
// Returns null if the algorithm has no arm.
const Arm* Foremost(absl::Span<const Arm> arms, Algorithm::KindCase kind);
// Same, for Local-GD if it has an arm, and otherwise for the first algorithm.
const Arm* Foremost(absl::Span<const Arm> arms);

// Returns an arm's name, sweep or level with L and η written out in words.
std::string SpelledOut(const std::string& name);

}  // namespace parley::implicit_bias

#endif  // PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_ARMS_H_
