// Recognizes compressed and unsupported files by their first bytes.
#ifndef PARLEY_COMMON_DATA_INPUT_FILE_KIND_H_
#define PARLEY_COMMON_DATA_INPUT_FILE_KIND_H_

#include <cstddef>
#include <string>

#include "absl/strings/string_view.h"

namespace parley {

constexpr size_t kFileKindBytes = 512;

// Returns the program that decompresses a file that starts with `bytes`, or
// null if the file is uncompressed or gzip.
const char* PackedWith(absl::string_view bytes);

// Returns an error with a remedy, such as "cannot read a Parquet file; ...", if
// the file's first kFileKindBytes show an unsupported format, and otherwise "".
std::string WhyNotRead(absl::string_view bytes);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_INPUT_FILE_KIND_H_
