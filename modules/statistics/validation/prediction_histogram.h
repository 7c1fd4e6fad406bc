// The curves that follow from the binned predictions of all sites.
#ifndef PARLEY_MODULES_STATISTICS_VALIDATION_PREDICTION_HISTOGRAM_H_
#define PARLEY_MODULES_STATISTICS_VALIDATION_PREDICTION_HISTOGRAM_H_

#include <cstdint>
#include <set>
#include <utility>
#include <vector>

#include "common/base/json.h"
#include "modules/statistics/math/score_intervals.h"
#include "modules/statistics/validation/validation_sums.h"

namespace parley {

// Returns the edges of the bins for the predictions with these totals. They
// include the run's thresholds, and those of the decision curve.
std::vector<double> PredictionEdges(const v1::Validation& settings,
                                    const ValidationSums& sums);

// Returns the points of the calibration plot.
Json CalibrationPoints(const v1::Validation& settings,
                       const ValidationSums& sums);

// A result may divide the rows only at some edges, which have no rows or at
// least `min_rows` between any two of them. Immutable and thread-safe.
class PredictionHistogram {
 public:
  // The bins of `sums` must be those of PredictionEdges. If `block_rows`
  // exceeds 1, only the ends of blocks of that size are released, whatever
  // `min_rows` is. The settings must then have no thresholds, which would move
  // the blocks.
  PredictionHistogram(const v1::Validation& settings,
                      const ValidationSums& sums, int64_t min_rows,
                      int64_t block_rows = 1);

  // They divide the rows into groups of about equal size.
  const std::vector<double>& group_edges() const { return group_edges_; }

  // The remaining methods require risks. Each curve is a list of flat objects.

  // Returns the AUC and its standard error, or NaN if an outcome is absent.
  std::pair<double, double> Auc(double binning_error) const;
  // Returns the measures at one of the run's thresholds, or null if they are
  // withheld. With blocks, it takes the nearest threshold that a curve shows.
  Json AtThreshold(double threshold) const;
  Json RocCurve() const;
  Json DecisionCurve() const;
  Json SmoothCalibration() const;

 private:
  size_t IndexOf(double edge) const;
  void Release(const v1::Validation& settings, const ValidationSums& sums,
               double gap);
  // Releases the edge if no other is nearer than `gap` rows.
  void TryRelease(size_t edge, double gap);
  bool IsReleased(size_t edge) const {
    return released_.contains(above_[edge].rows);
  }
  double NetBenefit(size_t edge, double threshold) const;

  std::vector<double> edges_, decision_thresholds_;
  std::vector<PredictionBin> bins_;
  std::vector<PredictionBin> above_, below_;  // For each edge.
  std::set<double> released_;                 // The rows above such edges.
  std::set<double> allowed_;  // The same for the ends of any blocks.
  std::vector<double> group_edges_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_VALIDATION_PREDICTION_HISTOGRAM_H_
