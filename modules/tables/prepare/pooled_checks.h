// Lets a coordinator that sees only sums notice that a site has another unit or
// other words. The sums show roughly how large the sites' means are, and how
// many sites use a word, but not which.
#ifndef PARLEY_MODULES_TABLES_PREPARE_POOLED_CHECKS_H_
#define PARLEY_MODULES_TABLES_PREPARE_POOLED_CHECKS_H_

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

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

// A column's categories at all sites together.
struct PooledWords {
  std::map<std::string, int64_t> rows;
  int64_t withheld = 0;  // Rows with another category.
  int64_t marks = 0;     // The sum of the sites' MarkOfWord.
  int64_t sites = 0;
  // The sum of the squares of each site's marks, modulo 2^64. It tells two
  // lists from words that some sites have together and others lack.
  std::optional<uint64_t> squared_marks = {};
};

// Returns a warning if the sites have two lists of categories, which differ in
// equally many common words, or if a category is also there in garbled form.
Warnings CheckWords(const std::string& column, const PooledWords& words);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_POOLED_CHECKS_H_
