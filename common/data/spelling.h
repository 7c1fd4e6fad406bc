// Recognizes different spellings of one category.
#ifndef PARLEY_COMMON_DATA_SPELLING_H_
#define PARLEY_COMMON_DATA_SPELLING_H_

#include <string>

#include "absl/strings/string_view.h"

namespace parley {

// Returns a key that is equal for UTF-8 texts that differ only in case, spaces,
// Latin-1 accents, full-width forms or the punctuation between or after words.
// yes, y, true and 1 share a key, and so do no, n, false and 0. The key serves
// warnings only: values are never merged by it.
std::string SpellingKey(absl::string_view text);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_SPELLING_H_
