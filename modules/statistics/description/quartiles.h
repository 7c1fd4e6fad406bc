// The quartiles of a description, and the histograms that narrow them down.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_QUARTILES_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_QUARTILES_H_

#include <array>

#include "absl/types/span.h"
#include "modules/statistics/description/description_counts.h"
#include "modules/statistics/description/moment_bounds.h"

namespace parley {

// Returns the first quartile, the median and the third quartile, or NaN for one
// that is unknown. Up to `unknown` further rows may belong to the stratum.
std::array<BoundedStatistic, 3> BoundQuartiles(
    const v1::DescribeQuestion& question, const DescriptionCounts& counts,
    int column, int stratum, int64_t unknown);

// Returns the number of cells of a histogram, and the one that holds `x`.
int CellsOf(const v1::DescribeQuestion::Histogram& histogram);
int CellOf(absl::Span<const double> edges, double x);

// Sets the histograms and the size of a QUARTILES question, so that they split
// the bounds that follow from `counts`. There are none for a stratum whose
// quartiles are known well enough, or whose mean is withheld.
void AskForQuartiles(const DescriptionCounts& counts,
                     v1::DescribeQuestion& question);

// Adds the sum of the answers to that question to `counts`, in place of the
// earlier histograms of the same columns and strata.
void TakeHistograms(const v1::DescribeQuestion& question,
                    const DescriptionCounts& answer, DescriptionCounts& counts);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_QUARTILES_H_
