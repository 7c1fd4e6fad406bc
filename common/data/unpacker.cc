#include "common/data/unpacker.h"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "absl/strings/str_cat.h"

extern char** environ;

namespace parley {

absl::StatusOr<std::unique_ptr<Unpacker>> Unpacker::Start(
    const std::string& program, int input) {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) {
    return absl::ErrnoToStatus(errno,
                               "cannot create a pipe to decompress the file");
  }
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
  posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO);
  // What is wrong with the file is told by the exit code.
  posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null",
                                   O_WRONLY, 0);
  std::string name = program, option = "-dc";
  char* const argv[] = {name.data(), option.data(), nullptr};
  pid_t process = 0;
  const int wrong =
      posix_spawnp(&process, argv[0], &actions, nullptr, argv, environ);
  posix_spawn_file_actions_destroy(&actions);
  close(ends[1]);
  if (wrong == 0) {
    return std::unique_ptr<Unpacker>(new Unpacker(program, process, ends[0]));
  }
  close(ends[0]);
  return absl::FailedPreconditionError(absl::StrCat(
      "cannot run ", program, " to decompress the file (", std::strerror(wrong),
      "); install it, or decompress the file on another machine"));
}

Unpacker::~Unpacker() {
  if (output_ >= 0) close(output_);
  if (process_ == 0) return;
  kill(process_, SIGKILL);
  waitpid(process_, nullptr, 0);
}

absl::Status Unpacker::Finish() {
  if (process_ == 0) return end_;
  int status = 0;
  while (waitpid(process_, &status, 0) < 0 && errno == EINTR) {
  }
  process_ = 0;
  if (status != 0) {
    end_ = absl::DataLossError(absl::StrCat(
        "the ", program_, " data is truncated, corrupt or unreadable"));
  }
  return end_;
}

}  // namespace parley
