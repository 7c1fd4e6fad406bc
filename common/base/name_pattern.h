// Patterns for the names of clients.
#ifndef PARLEY_COMMON_BASE_NAME_PATTERN_H_
#define PARLEY_COMMON_BASE_NAME_PATTERN_H_

#include <fnmatch.h>

#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/string_view.h"

namespace parley {

// Returns whether all of `name` matches `pattern`, case-sensitively. * matches
// any run of characters, even an empty one, and ? matches one. No other
// character is special.
inline bool MatchesPattern(absl::string_view name, absl::string_view pattern) {
  const std::string glob =
      absl::StrReplaceAll(pattern, {{"[", "\\["}, {"\\", "\\\\"}});
  return !absl::StrContains(name, '\0') &&
         fnmatch(glob.c_str(), std::string(name).c_str(), 0) == 0;
}

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_NAME_PATTERN_H_
