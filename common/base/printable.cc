#include "common/base/printable.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "common/base/visible_text.h"

namespace parley {

std::string Printable(absl::string_view text, size_t most) {
  const bool cut = text.size() > most;
  if (cut) {
    size_t end = most;  // not within a character
    while (end > 0 && (static_cast<unsigned char>(text[end]) & 0xC0) == 0x80) {
      --end;
    }
    text = text.substr(0, end);
  }
  return absl::StrCat(VisibleText(text, "\\n"), cut ? "..." : "");
}

std::string QuoteValue(absl::string_view value) {
  return absl::StrCat("'", absl::StrReplaceAll(value, {{"'", "''"}}), "'");
}

}  // namespace parley
