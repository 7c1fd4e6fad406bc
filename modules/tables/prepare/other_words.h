// Tells other words for the same categories, such as F and Female, from other
// categories, such as each site's own towns.
#ifndef PARLEY_MODULES_TABLES_PREPARE_OTHER_WORDS_H_
#define PARLEY_MODULES_TABLES_PREPARE_OTHER_WORDS_H_

#include <string>
#include <vector>

namespace parley {

// Longer lists of categories, such as wards or towns, may well differ between
// sites.
inline constexpr size_t kFewCategories = 4;

// Two lists of a column's categories, without those that they share.
struct TwoLists {
  enum Verdict { kOtherCategories, kUnclear, kOtherWords };
  // What the lists of further sites show.
  enum Others { kHaveOwnLists, kHaveEither, kMostHaveTheirs };

  Verdict Judge(Others others) const;

  // Returns OLD=NEW for each of `own`. NEW is the one of `theirs` that is a
  // shorter or longer form or the same number, or else the word NEW.
  std::vector<std::string> Replacements() const;

  std::vector<std::string> own, theirs;
  size_t shared = 0;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_OTHER_WORDS_H_
