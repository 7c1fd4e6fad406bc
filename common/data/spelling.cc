#include "common/data/spelling.h"

#include "absl/strings/ascii.h"

namespace parley {
namespace {

// Returns the text in lower case, without spaces and accents.
std::string PlainLetters(absl::string_view text) {
  // The base letters of U+00C0 to U+00DF, and of U+00E0 to U+00FF.
  constexpr absl::string_view kBase = "aaaaaa?ceeeeiiii?nooooo?ouuuuy??";
  std::string plain;
  for (size_t i = 0; i < text.size(); ++i) {
    const auto byte = [&](size_t ahead) -> unsigned {
      return i + ahead < text.size()
                 ? static_cast<unsigned char>(text[i + ahead])
                 : 0;
    };
    const bool no_break_space = byte(0) == 0xC2 && byte(1) == 0xA0;
    const bool combining_accent = byte(0) == 0xCC;
    if (no_break_space || combining_accent) {
      ++i;
    } else if (byte(0) == 0xC3 && kBase[byte(1) & 0x1F] != '?') {
      plain += kBase[byte(1) & 0x1F];
      ++i;
    } else if (byte(0) == 0xEF && (byte(1) == 0xBC || byte(1) == 0xBD)) {
      // U+FF01 to U+FF5E are the full-width forms of ASCII.
      plain += static_cast<char>(0x20 + (byte(1) & 1) * 64 + (byte(2) & 0x3F));
      i += 2;
    } else if (byte(0) > ' ') {
      plain += text[i];
    }
  }
  absl::AsciiStrToLower(&plain);
  return plain;
}

}  // namespace

std::string SpellingKey(absl::string_view text) {
  const std::string plain = PlainLetters(text);
  std::string key;
  for (size_t i = 0; i < plain.size(); ++i) {
    const bool after_letter = i > 0 && absl::ascii_isalpha(plain[i - 1]);
    // The blood groups A and A- differ, and so do 1.5 and 15.
    const bool joins = plain[i] == '-' && absl::ascii_isalpha(plain[i + 1]);
    if (after_letter && (joins || plain[i] == '.' || plain[i] == '_')) continue;
    key += plain[i];
  }
  if (key == "y" || key == "true" || key == "1") return "yes";
  if (key == "n" || key == "false" || key == "0") return "no";
  return key;
}

}  // namespace parley
