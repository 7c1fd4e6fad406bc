// Runs another program to its end, without a shell.
#ifndef PARLEY_COMMON_BASE_CHILD_PROCESS_H_
#define PARLEY_COMMON_BASE_CHILD_PROCESS_H_

#include <atomic>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace parley {

// Receives a stream of bytes in pieces. An error ends the stream.
using ByteSink = absl::FunctionRef<absl::Status(absl::string_view)>;

struct ChildCommand {
  // The program, which is searched in $PATH, and its arguments.
  std::vector<std::string> words;
  std::string folder = {};  // The working folder, if not the caller's.
  std::vector<std::string> variables = {};  // NAME=VALUE, over the caller's.
  int input = -1;  // The descriptor for standard input, or -1 for /dev/null.
  absl::Duration time_limit = absl::InfiniteDuration();
  const std::atomic<bool>* cancelled = nullptr;
};

// Runs the command without a terminal, and passes its standard output to
// `output`. Returns the start of its error output if it exits with code 0.
// Otherwise kills its process group, and returns NotFound if there is no such
// program, DeadlineExceeded, Cancelled, the error of `output`, or Unknown with
// the error output, which may quote data.
absl::StatusOr<std::string> RunChild(const ChildCommand& command,
                                     ByteSink output);

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_CHILD_PROCESS_H_
