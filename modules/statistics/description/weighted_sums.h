// The sums of a weighted Table 1, and which of them are released (WEIGHTS.md).
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_WEIGHTED_SUMS_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_WEIGHTED_SUMS_H_

#include <cstdint>
#include <vector>

#include "absl/functional/function_ref.h"
#include "modules/statistics/description/product_sums.h"

namespace parley {

// Larger weights could make the sums overflow.
inline constexpr double kMaxDescribedWeight = 1e15;

// The answer to WEIGHTED starts with the rows, those of weight 0, and the
// question's future weight_totals. For each class, or else for all rows, these
// cells follow: the whole class and, for each variable, the rows with a value
// and those of each level. A withheld cell is zero.
inline constexpr size_t kPlaceOfZeroWeights = 1, kPlaceOfWeightTotals = 2;
enum WeightedSum {
  kSumOfRows,
  kSumOfW,
  kSumOfWW,
  kSumOfWX,
  kSumOfWXX,
  kSumsOfCell
};

// Returns the place of a class's first cell.
size_t PlaceOfWeightedClass(const v1::DescribeQuestion& question, int index);
// With DescribeQuestion.contrasts, the cells are followed by these sums for
// each. At a site, d is the difference between the weighted means of the cell's
// class and of the other classes. h is AB / (A + B) for their weights A and B,
// and k is the same for their effective rows.
enum ContrastSum { kSumOfH, kSumOfHD, kSumOfK, kSumOfKDD, kSumsOfContrast };
size_t PlaceOfContrast(const v1::DescribeQuestion& question, size_t cell_place);
size_t NumberOfWeightedSums(const v1::DescribeQuestion& question);

// The weights of some rows.
struct CellWeights {
  // Kish's effective sample size.
  double effective_rows() const { return sum * sum / squares; }
  bool IsSmall(int64_t min_rows) const;

  double rows = 0, sum = 0, squares = 0;
};

// Withholds further levels, the smallest first, until `hides_rest` accepts the
// rows that are in no `released` level.
void WithholdComplement(const std::vector<CellWeights>& levels,
                        std::vector<bool>& released,
                        absl::FunctionRef<bool()> hides_rest);

// Adds a site's cells to its answer to WEIGHTED. `permits` are for the sums of
// the weights in each class.
void SumWeightedCells(const ProductSite& site, const SiteColumn& weights,
                      const std::vector<int>& class_of_row,
                      const std::vector<Permit>& permits,
                      std::vector<ExactSum>& sums);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_WEIGHTED_SUMS_H_
