#include "common/data/encoding.h"

#include <iconv.h>

#include <cerrno>
#include <cstdint>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/base/printable.h"
#include "common/base/utf8.h"

namespace parley {

absl::StatusOr<TextDecoder> TextDecoder::Create(const std::string& encoding) {
  // A suffix such as //IGNORE would make iconv drop invalid text.
  if (!absl::StrContains(encoding, '/')) {
    iconv_t converter = iconv_open("UTF-8", encoding.c_str());
    if (reinterpret_cast<intptr_t>(converter) != -1)
      return TextDecoder(converter);
  }
  return absl::InvalidArgumentError(
      absl::StrCat("unknown encoding ", Printable(encoding),
                   "; `iconv -l` prints the names, such as windows-1252"));
}

TextDecoder::TextDecoder(void* converter)
    : converter_(converter, iconv_close) {}

bool TextDecoder::Decode(std::string& bytes, std::string& text) {
  char* in = bytes.data();
  size_t left = bytes.size();
  int error = E2BIG;
  while (error == E2BIG) {
    size_t room = 2 * left + 16;
    text.resize(text.size() + room);
    char* out = text.data() + text.size() - room;
    const size_t result = iconv(converter_.get(), &in, &left, &out, &room);
    error = result == static_cast<size_t>(-1) ? errno : 0;
    text.resize(text.size() - room);
  }
  bytes.erase(0, bytes.size() - left);
  return error != EILSEQ;
}

void TextDecoder::Finish(std::string& text) {
  char last[16];
  char* out = last;
  size_t room = sizeof last;
  iconv(converter_.get(), nullptr, nullptr, &out, &room);
  text.append(last, out);
}

std::string TakeByteOrderMark(absl::string_view& bytes) {
  // The mark of UTF-32LE begins with that of UTF-16LE.
  constexpr std::pair<absl::string_view, const char*> kMarks[] = {
      {kByteOrderMark, "UTF-8"},
      {{"\xFF\xFE\0\0", 4}, "UTF-32LE"},
      {{"\0\0\xFE\xFF", 4}, "UTF-32BE"},
      {"\xFF\xFE", "UTF-16LE"},
      {"\xFE\xFF", "UTF-16BE"}};
  for (const auto& [mark, encoding] : kMarks) {
    if (absl::ConsumePrefix(&bytes, mark)) return encoding;
  }
  return "";
}

std::string DecodeMarkedText(std::string bytes) {
  absl::string_view unmarked = bytes;
  const std::string encoding = TakeByteOrderMark(unmarked);
  if (encoding.empty()) return bytes;
  std::string rest(unmarked), text;
  if (encoding == "UTF-8") return rest;
  auto decoder = TextDecoder::Create(encoding);
  const bool conforms =
      decoder.ok() && decoder->Decode(rest, text) && rest.empty();
  return conforms ? text : bytes;
}

}  // namespace parley
