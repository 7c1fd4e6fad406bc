// Starts other programs. All child processes are created here.
#ifndef PARLEY_COMMON_BASE_CHILD_PROCESS_H_
#define PARLEY_COMMON_BASE_CHILD_PROCESS_H_

#include <atomic>
#include <csignal>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace parley {

// By default, a child inherits everything that survives fork and exec.
struct ChildOptions {
  // kLikeShell searches $PATH too, and also runs scripts that lack a #! line.
  enum Lookup { kExactPath, kSearchPath, kLikeShell };
  enum Group { kSameGroup, kNewGroup, kNewSession };
  enum Reset { kNoSignals, kSigpipe, kAllSignals };
  static constexpr int kInherit = -1, kEmptyInput = -2;
  static constexpr sigset_t kEmptyMask = {};

  Lookup lookup = kExactPath;
  std::string folder = {};
  std::vector<std::string> variables = {};  // NAME=VALUE, over the caller's.
  const char* unset_prefix = nullptr;       // Such variables are not inherited.
  // These become descriptors 0, 1 and 2, in that order. The caller keeps them.
  int input = kInherit, output = kInherit, errors = kInherit;
  std::vector<int> keep_fds = {};  // They stay open despite FD_CLOEXEC.
  Group group = kSameGroup;
  int death_signal = 0;      // The child gets it when the calling thread ends.
  Reset reset = kNoSignals;  // The signals that are no longer ignored.
  const sigset_t* mask = nullptr;  // The blocked signals, if not the caller's.
};

// Starts the program words[0]. Returns {pid, 0}, and the caller must wait for
// that process, or {0, errno} if the program cannot run. Thread-safe.
std::pair<pid_t, int> StartChild(std::vector<std::string> words,
                                 const ChildOptions& options);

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
  std::vector<int> keep_fds = {};
};

// Runs the command without a terminal, and passes its standard output to
// `output`. Returns the start of its error output if it exits with code 0.
// Otherwise interrupts and then kills its process group, and returns NotFound
// if there is no such program, DeadlineExceeded, Cancelled, the error of
// `output`, or Unknown with the error output, which may quote data.
absl::StatusOr<std::string> RunChild(const ChildCommand& command,
                                     ByteSink output);

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_CHILD_PROCESS_H_
