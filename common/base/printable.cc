#include "common/base/printable.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "common/base/utf8.h"
#include "common/base/visible_text.h"

namespace parley {

std::string Printable(absl::string_view text, size_t most) {
  return absl::StrCat(VisibleText(Utf8Prefix(text, most), "\\n"),
                      text.size() > most ? "..." : "");
}

std::string QuoteValue(absl::string_view value) {
  return absl::StrCat("'", absl::StrReplaceAll(value, {{"'", "''"}}), "'");
}

}  // namespace parley
