// What every subcommand of `parley` has in common.
#ifndef PARLEY_TOOLS_SHARED_COMMAND_H_
#define PARLEY_TOOLS_SHARED_COMMAND_H_

#include "absl/status/status.h"
#include "absl/strings/str_format.h"
#include "common/base/visible_text.h"

namespace parley {

// Exit codes; kExitUsage of base/flags.h (2) stands for a wrong command line or
// run file.
inline constexpr int kExitOk = 0;
inline constexpr int kExitFailed = 1;
inline constexpr int kExitStopped = 3;  // the run was stopped before its end

struct Command {
  const char* name;
  const char* summary;
  // argv[0] is the command's name. Returns the exit code.
  int (*run)(int argc, const char* const* argv);
};

// Says on standard error what went wrong, and returns `code`.
inline int Complain(const absl::Status& status, int code = kExitFailed) {
  absl::FPrintF(stderr, "%s\n", VisibleText(status.message(), "\n"));
  return code;
}

}  // namespace parley

#endif  // PARLEY_TOOLS_SHARED_COMMAND_H_
