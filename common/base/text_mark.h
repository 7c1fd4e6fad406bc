// Marks a CSV field as text, whatever it looks like. The Python and R packages
// mark the strings of data frames, so that "01" is not taken for a number, nor
// "NA" for a missing value.
#ifndef PARLEY_COMMON_BASE_TEXT_MARK_H_
#define PARLEY_COMMON_BASE_TEXT_MARK_H_

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"

namespace parley {

// U+2060 WORD JOINER, which is invisible if a message quotes the field.
inline constexpr absl::string_view kTextMark = "\xE2\x81\xA0";

inline bool IsMarkedText(absl::string_view field) {
  return absl::StartsWith(field, kTextMark);
}

// Returns the field without its mark. The empty string needs a name as a
// category, and is returned as "(empty)".
inline absl::string_view Unmarked(absl::string_view field) {
  if (!IsMarkedText(field)) return field;
  return field == kTextMark ? "(empty)" : field.substr(kTextMark.size());
}

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_TEXT_MARK_H_
