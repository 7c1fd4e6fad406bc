// From the encodings that spreadsheets save text in to UTF-8.
#ifndef PARLEY_COMMON_DATA_ENCODING_H_
#define PARLEY_COMMON_DATA_ENCODING_H_

#include <cstddef>
#include <string>

#include "absl/strings/string_view.h"

namespace parley {

// What some programs begin a UTF-8 file with.
inline constexpr char kByteOrderMark[] = "\xEF\xBB\xBF";

// Appends `bytes` to *text; returns how many of them it took, which are all but
// a character that is not complete. With `whole` nothing comes behind them, and
// that one too is taken. What is no character becomes U+FFFD.
size_t Utf16ToUtf8(absl::string_view bytes, bool big_endian, bool whole,
                   std::string* text);

// Returns the contents of a text file without its byte order mark. UTF-16 and
// UTF-32 become UTF-8; a file without a mark is returned unchanged.
std::string DecodeMarkedText(std::string bytes);

// Returns whether `bytes` begin with a byte order mark of UTF-32.
bool IsUtf32(absl::string_view bytes);

// `text` itself where it is UTF-8, else read as Windows-1252, which has Latin-1
// in it.
std::string AsUtf8(absl::string_view text);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_ENCODING_H_
