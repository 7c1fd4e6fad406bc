#include "common/base/utf8.h"

#include <utf8proc.h>

#include <algorithm>
#include <cstring>

namespace parley {

size_t Utf8Length(absl::string_view text) {
  utf8proc_int32_t character = 0;
  return std::max<utf8proc_ssize_t>(
      0, utf8proc_iterate(reinterpret_cast<const uint8_t*>(text.data()),
                          std::ssize(text), &character));
}

bool IsUtf8(absl::string_view text) {
  // Each line of a table is checked, and most are ASCII.
  uint64_t bits = 0, word = 0;
  for (; text.size() >= 8; text.remove_prefix(8)) {
    std::memcpy(&word, text.data(), 8);
    if ((word & 0x8080808080808080) != 0) break;
  }
  for (const char c : text.substr(0, 8)) bits |= c & 0x80;
  if (bits == 0) return true;
  while (!text.empty()) {
    const size_t length = Utf8Length(text);
    if (length == 0) return false;
    text.remove_prefix(length);
  }
  return true;
}

size_t CountCharacters(absl::string_view text) {
  size_t count = 0;
  for (const char c : text) count += (c & 0xC0) != 0x80;
  return count;
}

absl::string_view Utf8Prefix(absl::string_view text, size_t bytes) {
  if (text.size() <= bytes) return text;
  while (bytes > 0 && (text[bytes] & 0xC0) == 0x80) --bytes;
  return text.substr(0, bytes);
}

std::string ToUtf8(absl::string_view text) {
  std::string valid;
  valid.reserve(text.size());
  while (!text.empty()) {
    const size_t length = Utf8Length(text);
    if (length == 0) {
      valid += kReplacementCharacter;
      text.remove_prefix(1);
    } else {
      valid.append(text.data(), length);
      text.remove_prefix(length);
    }
  }
  return valid;
}

}  // namespace parley
