// A mergeable histogram that estimates the quantiles of a column.
#ifndef PARLEY_MODULES_TABLES_PREPARE_QUANTILES_H_
#define PARLEY_MODULES_TABLES_PREPARE_QUANTILES_H_

#include <cstdint>
#include <map>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "parley/v1/summary.pb.h"

namespace parley {

// Bins values by sign, exponent and the top 8 mantissa bits, so a quantile has
// a relative error of at most 1/256. Each coarser level drops one more bit and
// thus merges pairs of bins. Not thread-safe.
class Quantiles {
 public:
  void Add(double x, int64_t rows = 1);  // x must be finite

  // Merges bins with fewer than `min_rows` rows into coarser ones. Rows that
  // are still in such a bin at the coarsest level are omitted.
  v1::Quantiles ToProto(int64_t min_rows) const;
  // Merges the output of ToProto. Returns InvalidArgument if it is malformed.
  absl::Status Add(const v1::Quantiles& other);

  // Returns the least and the greatest number of a bin of ToProto.
  static std::pair<double, double> Edges(int level, int64_t place);

  int64_t rows() const { return rows_; }
  // Returns the quantile at `share` (0 to 1), defined as in numpy.quantile.
  // Requires rows() > 0.
  double At(double share) const;

 private:
  // The level (number of dropped bits) and the index of a bin.
  using Place = std::pair<int, int64_t>;

  absl::flat_hash_map<int64_t, int64_t> finest_;
  std::map<Place, int64_t> wider_;
  int64_t rows_ = 0;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_QUANTILES_H_
