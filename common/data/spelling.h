// Recognizes different spellings of one category.
#ifndef PARLEY_COMMON_DATA_SPELLING_H_
#define PARLEY_COMMON_DATA_SPELLING_H_

#include <string>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace parley {

// Returns UTF-8 text in Unicode's form NFC, in which an accented letter is one
// code point if possible. Other bytes are returned unchanged.
std::string ComposedText(absl::string_view text);

// Returns a key that is equal for two names of one column or class: those that
// differ only in ASCII case or Unicode form.
std::string NameKey(absl::string_view name);

// Returns a key that is equal for UTF-8 texts that differ only in letter case
// or Unicode form.
std::string CaseKey(absl::string_view text);

// Returns a key that is equal for UTF-8 texts that differ only in case, spaces,
// accents, full-width forms or the punctuation between or after words, and for
// spellings of one number, such as 007, 7 and 7.0. yes, y, true and 1 share a
// key, and so do no, n, false and 0. The key serves warnings only: values are
// never merged by it.
std::string SpellingKey(absl::string_view text);

// Returns "WHAT 'a' and 'A' differ only in spelling" for the first two texts
// with one SpellingKey that are not Unicode forms of each other, or else "".
std::string DoubtSpellings(absl::string_view what,
                           absl::Span<const std::string> texts);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_SPELLING_H_
