// Histograms without small bins, and the quantiles that follow from them.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_VALUE_BINS_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_VALUE_BINS_H_

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace parley {

// So many rows lie from `low` to `high`, both included. An end that is not
// released is infinite. Bins may overlap.
struct ValueBin {
  double low;
  double high;
  int64_t rows;
  std::optional<double> mean = {};  // It may stand in for an infinite end.
};

// Returns bins of at least `min_rows` rows, of which there must be that many. A
// value that is so frequent gets a bin of its own. The other bins end at round
// numbers between neighbouring values, and do not reveal the extremes: the
// outer bins are open, and have a mean.
std::vector<ValueBin> BinsByRank(std::vector<double> values, int64_t min_rows);

// Returns the bins of Quantiles::ToProto. They are less precise, but all sites
// have the same edges, so a secure sum does not show which belong together.
std::vector<ValueBin> BinsOnGrid(const std::vector<double>& values,
                                 int64_t min_rows);

// Returns the double that is nearest to `digits` times 10^`power`.
double DecimalNumber(int64_t digits, int power);

// The true quantile lies from `low` to `high`, which may be infinite.
struct BoundedQuantile {
  double estimate;
  double low;
  double high;
};

// Returns the quantile at `share`, as numpy.quantile and R define it, of `rows`
// values. Those that are in no bin may lie anywhere. Returns nothing if the
// bins do not bound it, and over a third of the rows have no known place.
std::optional<BoundedQuantile> QuantileOfBins(std::vector<ValueBin> bins,
                                              int64_t rows, double share);

// Returns the bounds of the value that has `rank` others before it. Unlike
// above, the bins must hold all values.
std::pair<double, double> BoundsOfRank(const std::vector<ValueBin>& bins,
                                       int64_t rank);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_VALUE_BINS_H_
