// A run file, up to what is printed of it for programs and people.
#include "common/base/log.h"
#include "common/config/run_text.h"
#include "common/setup/load.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(run_file) {
  const absl::StatusOr<WrittenRun> run =
      LoadWrittenText(input, "/nowhere/run.textproto");
  if (!run.ok()) return;
  PrintWritten(*run);
  // What ran is kept in this form, and read again.
  const std::string text = PrintRun(run->config);
  PARLEY_CHECK(LoadRunText(text, "/nowhere/run.textproto").ok());
}

}  // namespace parley
