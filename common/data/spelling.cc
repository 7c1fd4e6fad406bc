#include "common/data/spelling.h"

#include <utf8proc.h>

#include <algorithm>
#include <cstdlib>
#include <unordered_map>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/base/out_of_memory.h"
#include "common/base/printable.h"
#include "common/data/csv/codes.h"

namespace parley {
namespace {

// `options` are utf8proc's. Text that is ASCII or not UTF-8 stays as it is.
std::string MapUnicode(absl::string_view text, int options) {
  if (std::ranges::all_of(text, absl::ascii_isascii)) return std::string(text);
  utf8proc_uint8_t* mapped = nullptr;
  const utf8proc_ssize_t size = utf8proc_map(
      reinterpret_cast<const utf8proc_uint8_t*>(text.data()), std::ssize(text),
      &mapped, static_cast<utf8proc_option_t>(options | UTF8PROC_STABLE));
  if (size == UTF8PROC_ERROR_NOMEM) ExitOutOfMemory();
  if (size < 0) return std::string(text);
  std::string result(mapped, mapped + size);
  std::free(mapped);
  return result;
}

// Returns the text in lower case, without spaces and accents.
std::string PlainLetters(absl::string_view text) {
  const std::string decomposed =
      MapUnicode(text, UTF8PROC_DECOMPOSE | UTF8PROC_COMPAT |
                           UTF8PROC_CASEFOLD | UTF8PROC_IGNORE);
  std::string plain;
  for (size_t i = 0; i < decomposed.size(); ++i) {
    const auto byte = static_cast<unsigned char>(decomposed[i]);
    // Only U+0300 to U+033F go, because other scripts write vowels as marks.
    if (byte == 0xCC) {
      ++i;
    } else if (byte > ' ') {
      plain += absl::ascii_tolower(byte);
    }
  }
  return plain;
}

// Returns one spelling for each number, and other text unchanged.
std::string PlainDigits(const std::string& text) {
  if (IsLongCode(text)) {
    const absl::string_view digits = WithoutZeroFraction(text);
    return std::string(digits.substr(
        std::min(digits.find_first_not_of('0'), digits.size() - 1)));
  }
  const std::optional<double> x = ValueOfCode(text);
  return x ? UsualDigits(*x) : text;
}

}  // namespace

std::string ComposedText(absl::string_view text) {
  return MapUnicode(text, UTF8PROC_COMPOSE);
}

std::string CaseKey(absl::string_view text) {
  return absl::AsciiStrToLower(
      MapUnicode(text, UTF8PROC_COMPOSE | UTF8PROC_CASEFOLD));
}

std::string NameKey(absl::string_view name) {
  return absl::AsciiStrToLower(ComposedText(name));
}

std::string SpellingKey(absl::string_view text) {
  const std::string plain = PlainDigits(PlainLetters(text));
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

std::string DoubtSpellings(absl::string_view what,
                           absl::Span<const std::string> texts) {
  std::unordered_map<std::string, absl::string_view> by_key;
  for (const std::string& text : texts) {
    const auto [first, is_new] = by_key.emplace(SpellingKey(text), text);
    if (is_new || ComposedText(first->second) == ComposedText(text)) continue;
    return absl::StrCat(what, " ", QuoteValue(Printable(first->second, 40)),
                        " and ", QuoteValue(Printable(text, 40)),
                        " differ only in spelling");
  }
  return "";
}

}  // namespace parley
