// Converts the text encodings that spreadsheets use to UTF-8.
#ifndef PARLEY_COMMON_DATA_ENCODING_H_
#define PARLEY_COMMON_DATA_ENCODING_H_

#include <cstddef>
#include <string>

#include "absl/strings/string_view.h"

namespace parley {

// Appends `bytes` to *text as UTF-8 and returns how many were consumed. An
// incomplete last character is left over unless `whole` marks the end of the
// input. Invalid sequences become U+FFFD.
size_t Utf16ToUtf8(absl::string_view bytes, bool big_endian, bool whole,
                   std::string* text);

// Returns the contents of a text file without its byte order mark. UTF-16 and
// UTF-32 become UTF-8; a file without a mark is returned unchanged.
std::string DecodeMarkedText(std::string bytes);

// Returns whether `bytes` begin with a byte order mark of UTF-32.
bool IsUtf32(absl::string_view bytes);

// Returns `text` if it is valid UTF-8, and otherwise decodes it as
// Windows-1252, a superset of Latin-1.
std::string AsUtf8(absl::string_view text);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_ENCODING_H_
