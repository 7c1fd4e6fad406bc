// A site's answers to the questions of a validation.
#ifndef PARLEY_MODULES_STATISTICS_VALIDATION_VALIDATION_SITE_H_
#define PARLEY_MODULES_STATISTICS_VALIDATION_VALIDATION_SITE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "modules/statistics/validation/validation_sums.h"
#include "modules/tables/answers/declarations.h"

namespace parley {

struct PredictedRow {
  double prediction = 0;
  double outcome = 0;  // 0 or 1, unless it is a quantity.
  double time = 0;
  double weight = 1;
  int64_t index = 0;  // Create numbers the rows.
};

// Immutable and thread-safe.
class ValidationSite {
 public:
  // Requires at least one row, and valid values. Censors the rows at any
  // horizon, and returns InvalidArgument if the follow-up ends before it.
  static absl::StatusOr<ValidationSite> Create(const v1::Validation& settings,
                                               std::vector<PredictedRow> rows);

  // Rows are merged into groups of at least `min_rows` before they are binned.
  // Returns InvalidArgument if the question is malformed. If `declared` is not
  // null, the calibration groups are offered to it, and merged until they pass.
  absl::StatusOr<ValidationSums> Answer(const v1::ValidationQuestion& question,
                                        int64_t min_rows,
                                        GroupSums* declared = nullptr) const;

  // Makes all groups of that size or more consist of the same blocks of `rows`,
  // whatever a run's thresholds and min_rows are. Two runs could otherwise
  // differ by one outcome.
  void FixBlocks(int64_t rows) { block_rows_ = rows; }

  struct Permits {
    Permit totals, bins;
  };
  // Declares the sums that depend on no question.
  absl::StatusOr<Permits> Declare(const std::string& outcome, int64_t min_rows,
                                  Declarations& site) const;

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
  std::vector<Point> Points(int64_t min_rows,
                            absl::Span<const double> thresholds = {}) const;
  // Returns the indices of the `count` rows from rows_[first] on.
  RowList Indices(int64_t first, double count) const;
  // Merges each group that `declared` rejects with the next.
  void MergeGroups(absl::Span<const double> edges, GroupSums& declared,
                   std::vector<PredictionBin>& groups) const;
  // Gives each of sums.groups its own Kaplan-Meier estimate and follow-up.
  void EstimateWithinGroups(ValidationSums& sums) const;
  Derivatives Differentiate(bool slope,
                            absl::Span<const double> coefficients) const;

  v1::Validation settings_;
  int64_t block_rows_ = 1;
  std::vector<PredictedRow> rows_;  // In the order of their predictions.
  ValidationSums sums_;             // Only those of all rows.
};

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_VALIDATION_VALIDATION_SITE_H_
