#include "common/data/encoding.h"

#include <cstdint>

#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "common/base/utf8.h"

namespace parley {
namespace {

// The code points of the bytes 0x80 to 0x9F, or 0 if a byte is undefined.
constexpr uint16_t kWindows[32] = {
    0x20AC, 0,      0x201A, 0x0192, 0x201E, 0x2026, 0x2020, 0x2021,
    0x02C6, 0x2030, 0x0160, 0x2039, 0x0152, 0,      0x017D, 0,
    0,      0x2018, 0x2019, 0x201C, 0x201D, 0x2022, 0x2013, 0x2014,
    0x02DC, 0x2122, 0x0161, 0x203A, 0x0153, 0,      0x017E, 0x0178};

void Utf32ToUtf8(absl::string_view bytes, bool big_endian, std::string* text) {
  for (; bytes.size() >= 4; bytes.remove_prefix(4)) {
    uint32_t character = 0;
    for (size_t i = 0; i < 4; ++i) {
      character =
          character << 8 | static_cast<uint8_t>(bytes[big_endian ? i : 3 - i]);
    }
    if (character > 0x10FFFF || (character >= 0xD800 && character <= 0xDFFF)) {
      *text += kReplacementCharacter;
    } else {
      AppendUtf8(character, text);
    }
  }
  if (!bytes.empty()) *text += kReplacementCharacter;
}

}  // namespace

size_t Utf16ToUtf8(absl::string_view bytes, bool big_endian, bool whole,
                   std::string* text) {
  const auto unit = [&](size_t at) -> uint32_t {
    const auto a = static_cast<uint8_t>(bytes[at]);
    const auto b = static_cast<uint8_t>(bytes[at + 1]);
    return big_endian ? a << 8 | b : b << 8 | a;
  };
  size_t at = 0;
  while (at + 2 <= bytes.size()) {
    const uint32_t first = unit(at);
    if (first < 0xD800 || first > 0xDFFF) {
      AppendUtf8(first, text);
      at += 2;
      continue;
    }
    const bool high = first < 0xDC00;
    if (high && at + 4 > bytes.size() && !whole) return at;
    const uint32_t second = high && at + 4 <= bytes.size() ? unit(at + 2) : 0;
    if (second >= 0xDC00 && second <= 0xDFFF) {
      AppendUtf8(0x10000 + ((first - 0xD800) << 10) + (second - 0xDC00), text);
      at += 4;
    } else {
      *text += kReplacementCharacter;
      at += 2;
    }
  }
  if (whole && at < bytes.size()) {
    *text += kReplacementCharacter;
    at = bytes.size();
  }
  return at;
}

bool IsUtf32(absl::string_view bytes) {
  const absl::string_view mark = bytes.substr(0, 4);
  return mark == absl::string_view("\xFF\xFE\0\0", 4) ||
         mark == absl::string_view("\0\0\xFE\xFF", 4);
}

std::string DecodeMarkedText(std::string bytes) {
  const absl::string_view all = bytes;
  std::string text;
  if (IsUtf32(all)) {
    Utf32ToUtf8(all.substr(4), /*big_endian=*/all[0] == '\0', &text);
  } else if (absl::StartsWith(all, "\xFF\xFE") ||
             absl::StartsWith(all, "\xFE\xFF")) {
    Utf16ToUtf8(all.substr(2), /*big_endian=*/all[0] == '\xFE', /*whole=*/true,
                &text);
  } else {
    bytes.erase(0, all.size() - absl::StripPrefix(all, kByteOrderMark).size());
    return bytes;
  }
  return text;
}

std::string AsUtf8(absl::string_view text) {
  if (IsUtf8(text)) return std::string(text);
  std::string utf8;
  for (const char c : text) {
    const auto byte = static_cast<uint8_t>(c);
    const bool windows = byte >= 0x80 && byte < 0xA0;
    const uint32_t character = windows ? kWindows[byte - 0x80] : byte;
    if (windows && character == 0) {
      utf8 += kReplacementCharacter;
    } else {
      AppendUtf8(character, &utf8);
    }
  }
  return utf8;
}

}  // namespace parley
