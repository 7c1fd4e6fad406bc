// The order that R gives to the levels of a factor.
#ifndef PARLEY_MODULES_TABLES_PREPARE_LEVEL_ORDER_H_
#define PARLEY_MODULES_TABLES_PREPARE_LEVEL_ORDER_H_

#include <string>
#include <vector>

namespace parley {

// Sorts by value if all levels are numbers, unless they `are_texts`. Otherwise
// it sorts as an English locale does: punctuation, digits and then letters,
// with accents and case (a before A) deciding only between texts that are
// otherwise equal.
void SortLevels(std::vector<std::string>& levels, bool are_texts = false);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_LEVEL_ORDER_H_
