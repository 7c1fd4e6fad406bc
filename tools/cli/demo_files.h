// The files from examples/ that are embedded in the program for `parley demo`.
#ifndef PARLEY_TOOLS_CLI_DEMO_FILES_H_
#define PARLEY_TOOLS_CLI_DEMO_FILES_H_

#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace parley {

struct DemoFile {
  const char* name;  // the path, relative to the run file's folder
  absl::string_view bytes;
};

// Returns all embedded files. The first is the run file.
absl::Span<const DemoFile> DemoFiles();

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_DEMO_FILES_H_
