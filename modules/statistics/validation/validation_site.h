// A site's answers to the questions of a validation.
#ifndef PARLEY_MODULES_STATISTICS_VALIDATION_VALIDATION_SITE_H_
#define PARLEY_MODULES_STATISTICS_VALIDATION_VALIDATION_SITE_H_

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "modules/statistics/validation/validation_sums.h"

namespace parley {

struct PredictedRow {
  double prediction = 0;
  double outcome = 0;  // 0 or 1, unless it is a quantity.
  double time = 0;
  double weight = 1;
};

// Immutable and thread-safe.
class ValidationSite {
 public:
  // Requires at least one row, and valid values. Censors the rows at any
  // horizon, and returns InvalidArgument if the follow-up ends before it.
  static absl::StatusOr<ValidationSite> Create(const v1::Validation& settings,
                                               std::vector<PredictedRow> rows);

  // Rows are merged into groups of at least `min_rows` before they are binned.
  // Returns InvalidArgument if the question is malformed.
  absl::StatusOr<ValidationSums> Answer(const v1::ValidationQuestion& question,
                                        int64_t min_rows) const;

 private:
  // Rows that count as if they had the same prediction.
  struct Point {
    double prediction;
    PredictionBin sums;
  };

  ValidationSite() = default;

  // Requires the rows in the order of their times, with events first.
  void CountPairs();
  void SumRows();
  std::vector<Point> Points(int64_t min_rows) const;
  // Gives each of sums.groups its own Kaplan-Meier estimate and follow-up.
  void EstimateWithinGroups(ValidationSums& sums) const;
  Derivatives Differentiate(bool slope,
                            absl::Span<const double> coefficients) const;

  v1::Validation settings_;
  std::vector<PredictedRow> rows_;  // In the order of their predictions.
  ValidationSums sums_;             // Only those of all rows.
};

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_VALIDATION_VALIDATION_SITE_H_
