// Escapes untrusted text, such as names and reasons, for display.
#ifndef PARLEY_COMMON_BASE_VISIBLE_TEXT_H_
#define PARLEY_COMMON_BASE_VISIBLE_TEXT_H_

#include <string>

#include "absl/strings/string_view.h"

namespace parley {

// Returns whether `text` starts with a control character other than a tab, or
// another invisible character such as a bidirectional mark.
bool BeginsUnseen(absl::string_view text);

// Returns `text` with such characters escaped ("\u001b"), invalid UTF-8
// replaced by U+FFFD, and newlines replaced by `newline`.
std::string VisibleText(absl::string_view text,
                        absl::string_view newline = " ");

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_VISIBLE_TEXT_H_
