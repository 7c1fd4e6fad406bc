// A histogram of predicted probabilities, from which the areas under the ROC
// and precision-recall curves and the calibration error are computed.
#ifndef PARLEY_COMMON_MEASURES_SCORE_BINS_H_
#define PARLEY_COMMON_MEASURES_SCORE_BINS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "parley/v1/measures.pb.h"

namespace parley {

// Each class is scored one-vs-rest. Initially each float32 value has its own
// bin. While there are more than kMostBins, adjacent bins are merged in pairs.
// The result depends only on the probabilities, not on their order.
class ScoreBins {
 public:
  static constexpr size_t kMostBins = 2048;  // For all classes together.

  // Requires 0 <= probability <= 1. `rest` is 1 − probability, which the caller
  // may know more precisely.
  void Add(int64_t of_class, double probability, double rest, bool is_of_class);
  void Merge(const ScoreBins& other);
  // Coarsens to at most 64 bins per doubling of the probability.
  void Blur();

  struct Area {
    double value = 0;
    double error = 0;  // An upper bound on the error of `value`.
  };
  struct Areas {
    Area roc;                // ties count half
    Area average_precision;  // Σ (Rₙ − Rₙ₋₁)·Pₙ, one threshold per bin
  };
  // Returns the areas of each class that has positive and negative rows.
  std::map<int64_t, Areas> Measure() const;

  // Returns the expected calibration error of the probabilities, in `steps`
  // intervals of equal width (Naeini et al. 2015), or nothing without rows. A
  // row counts at the centre of its bin. Requires that one class was added.
  std::optional<double> CalibrationError(int steps) const;

  void WriteTo(v1::ClassMeasures* message) const;
  // Returns InvalidArgument if the bins are malformed; then discard the object.
  absl::Status ReadFrom(const v1::ClassMeasures& message, int64_t classes);

 private:
  struct Counts {
    int64_t of_class = 0;
    int64_t others = 0;
  };
  struct Bin {
    uint64_t key;
    Counts counts;
  };
  struct Histogram {
    uint32_t shift;
    std::vector<Bin> bins;  // Sorted by key.
  };
  using Bins = absl::flat_hash_map<uint64_t, Counts>;

  void CoarsenTo(uint32_t shift);
  // Rebuilding the table is costly, so it may have several times kMostBins
  // entries before this merges them.
  void Limit();
  // Returns the finest histogram that has at most kMostBins.
  Histogram Limited() const;

  uint32_t shift_ = 0;
  Bins bins_;  // by class · 2^32 + (place >> shift)
};

}  // namespace parley

#endif  // PARLEY_COMMON_MEASURES_SCORE_BINS_H_
