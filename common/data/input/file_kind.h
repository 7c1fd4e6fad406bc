// Recognizes tables, compressed and unsupported files by their first bytes.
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

// A format that OpenTableFile converts to CSV.
struct TableFormat {
  absl::string_view id;
  const char* name;         // For messages.
  bool has_tables = false;  // Whether a file can have several.
};

// Returns the format of a file that starts with `bytes`, or null.
const TableFormat* TableFormatOf(absl::string_view bytes);

// Returns an error with a remedy, such as "cannot read an HDF5 file; ...", if
// the file's first kFileKindBytes show an unsupported format, and otherwise "".
std::string WhyNotRead(absl::string_view bytes);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_INPUT_FILE_KIND_H_
