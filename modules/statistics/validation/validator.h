// The coordinator's side of a validation: its questions, and the measures that
// follow from the answers.
#ifndef PARLEY_MODULES_STATISTICS_VALIDATION_VALIDATOR_H_
#define PARLEY_MODULES_STATISTICS_VALIDATION_VALIDATOR_H_

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "modules/statistics/validation/prediction_histogram.h"
#include "parley/v1/fit.pb.h"

namespace parley {

// Each question depends only on the settings and the earlier sums.
// Thread-compatible.
class Validator {
 public:
  // `settings` must be valid. See PredictionHistogram for `min_rows`.
  Validator(const v1::Validation& settings, int64_t min_rows);

  // See PredictionHistogram for `block_rows`. The largest number counts.
  void FixBlocks(int64_t block_rows) {
    block_rows_ = std::max(block_rows_, std::min(block_rows, min_rows_));
  }

  bool done() const;
  const v1::ValidationQuestion& question() const { return question_; }
  // Takes the sum of the answers. Returns FailedPrecondition if it has too few
  // rows, or others than the first sum had.
  absl::Status Take(const ValidationSums& sums);

  // The remaining methods require that it is done.

  // Leaves out the measures that the rows do not determine.
  v1::SiteValidation Measures() const;
  const v1::Validation& settings() const { return settings_; }
  double total(ValidationSums::Total which) const {
    return sums_.totals[which];
  }
  const ValidationSums& sums() const { return sums_; }  // Without the bins.
  // Returns whether the sites have moved many rows to other calibration groups.
  bool has_moved_groups() const { return has_moved_groups_; }
  // Empty if the predictions are relative hazards.
  const std::optional<PredictionHistogram>& histogram() const {
    return histogram_;
  }

 private:
  struct CalibrationFit {
    v1::NewtonState state;
    std::vector<std::pair<double, double>>
        terms;  // With their standard errors.
  };

  // Takes a Newton step, and sets the next point, or none if the fit has
  // converged or failed.
  void Step(bool slope, const Derivatives& at);
  void TakeGroups(const ValidationSums& sums);

  v1::Validation settings_;
  int64_t min_rows_;
  int64_t block_rows_ = 1;
  v1::ValidationQuestion question_;
  ValidationSums sums_;
  std::optional<PredictionHistogram> histogram_;
  std::vector<double> planned_rows_;  // Of the calibration groups.
  bool has_moved_groups_ = false;
  CalibrationFit slope_, intercept_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_VALIDATION_VALIDATOR_H_
