// UTF-8 validation and repair.
#ifndef PARLEY_COMMON_BASE_UTF8_H_
#define PARLEY_COMMON_BASE_UTF8_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"

namespace parley {

inline constexpr char kReplacementCharacter[] = "\xEF\xBF\xBD";  // U+FFFD
inline constexpr char kByteOrderMark[] = "\xEF\xBB\xBF";         // U+FEFF

// Returns the length of the UTF-8 character (RFC 3629) at the start of `text`,
// or 0 if there is no valid one.
size_t Utf8Length(absl::string_view text);

bool IsUtf8(absl::string_view text);

// Returns the number of characters in `text`.
size_t CountCharacters(absl::string_view text);

// Returns the first `bytes` bytes of `text`, or fewer if that would split a
// character.
absl::string_view Utf8Prefix(absl::string_view text, size_t bytes);

// Returns `text` with each invalid byte replaced by U+FFFD.
std::string ToUtf8(absl::string_view text);

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_UTF8_H_
