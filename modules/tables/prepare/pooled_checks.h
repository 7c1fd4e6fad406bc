// Lets a coordinator that sees only sums notice that a site has another unit or
// other words. The sums show roughly how large the sites' means are, and how
// many sites use a word, but not which.
#ifndef PARLEY_MODULES_TABLES_PREPARE_POOLED_CHECKS_H_
#define PARLEY_MODULES_TABLES_PREPARE_POOLED_CHECKS_H_

#include <array>
#include <cstdint>
#include <set>
#include <string>

#include "common/base/warning.h"

namespace parley {

// The sites with a size, those of them whose values vary little, the sum of the
// sizes, and the sum of their squares. A size is 4 log2(mean) + 400, rounded.
using SizeSums = std::array<int64_t, 4>;

// Returns a site's share. It is zero for a column whose mean says little about
// its unit, such as a skewed or centred one.
SizeSums SizeOfMeasurement(double count, double sum, double squares);

// Returns no warning if the sites' sizes are close.
Warnings CheckSizes(const std::string& column, const SizeSums& sums);

// Each site adds this for each category that it reports.
int64_t MarkOfWord(const std::string& word);

// Returns a warning if each site has one of two equally long lists of words,
// which have none in common. `words` are those of all sites.
Warnings CheckWords(const std::string& column,
                    const std::set<std::string>& words, int64_t marks,
                    int64_t sites);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_POOLED_CHECKS_H_
