#include "modules/tables/prepare/garbled_text.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"

namespace parley {
namespace {

bool IsGarbled(absl::string_view text) {
  if (absl::StrContains(text, '?') || absl::StrContains(text, "\uFFFD"))
    return true;
  // A first byte of UTF-8 becomes a letter from U+00C2 on. The next byte
  // becomes U+0080 to U+00BF, or a sign such as Œ, ƒ, ˆ or €, with these first
  // bytes.
  for (size_t i = 0; i + 2 < text.size(); ++i) {
    if (text[i] == '\xC3' &&
        absl::StrContains("\xC2\xC5\xC6\xCB\xE2", text[i + 2]))
      return true;
  }
  return false;
}

// Returns the text with one ? for each run of characters that may be damaged.
std::string AsciiOutline(absl::string_view text) {
  std::string outline;
  for (const char c : text) {
    if (absl::ascii_isascii(c) && c != '?') {
      outline += c;
    } else if (!outline.ends_with('?')) {
      outline += '?';
    }
  }
  return outline;
}

}  // namespace

const std::string* FindUngarbled(const std::string& text,
                                 const std::vector<std::string>& words) {
  if (!IsGarbled(text)) return nullptr;
  const std::string outline = AsciiOutline(text);
  const auto found =
      std::ranges::find_if(words, [&outline](const std::string& word) {
        return !IsGarbled(word) && AsciiOutline(word) == outline;
      });
  return found == words.end() ? nullptr : &*found;
}

}  // namespace parley
