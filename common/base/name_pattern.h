// Patterns for the names of clients.
#ifndef PARLEY_COMMON_BASE_NAME_PATTERN_H_
#define PARLEY_COMMON_BASE_NAME_PATTERN_H_

#include <cstddef>

#include "absl/strings/string_view.h"

namespace parley {

// Returns whether all of `name` matches `pattern`, case-sensitively. * matches
// any run of characters, even an empty one, and ? matches one. Takes at most
// name × pattern steps, and one pass for typical patterns.
inline bool MatchesPattern(absl::string_view name, absl::string_view pattern) {
  size_t at = 0;
  size_t next = 0;
  // Only the latest * needs backtracking: earlier ones matched minimally.
  size_t star = absl::string_view::npos;
  size_t taken = 0;
  while (at < name.size()) {
    if (next < pattern.size() && pattern[next] == '*') {
      star = next++;
      taken = at;
    } else if (next < pattern.size() &&
               (pattern[next] == '?' || pattern[next] == name[at])) {
      ++next;
      ++at;
    } else if (star != absl::string_view::npos) {
      next = star + 1;
      at = ++taken;
    } else {
      return false;
    }
  }
  return pattern.find_first_not_of('*', next) == absl::string_view::npos;
}

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_NAME_PATTERN_H_
