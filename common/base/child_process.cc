#include "common/base/child_process.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

constexpr size_t kMaxChildErrorBytes = 2000;

struct ChildPipe {
  ChildPipe() : ok(pipe2(ends, O_CLOEXEC) == 0) {}
  ~ChildPipe() {
    Close(0);
    Close(1);
  }
  void Close(int end) {
    if (ends[end] >= 0) close(std::exchange(ends[end], -1));
  }
  // Returns what is available without waiting, and closes the pipe at its end.
  absl::string_view Read(std::string& buffer) {
    pollfd ready = {ends[0], POLLIN, 0};
    if (poll(&ready, 1, 0) <= 0) return {};
    const ssize_t size =
        TEMP_FAILURE_RETRY(read(ends[0], buffer.data(), buffer.size()));
    if (size > 0) return {buffer.data(), static_cast<size_t>(size)};
    Close(0);
    return {};
  }

  int ends[2] = {-1, -1};
  const bool ok;
};

std::vector<char*> NullTerminated(std::vector<std::string>& words) {
  std::vector<char*> pointers(words.size() + 1, nullptr);
  for (size_t i = 0; i < words.size(); ++i) pointers[i] = words[i].data();
  return pointers;
}

// posix_spawn cannot make the child end with this process.
absl::StatusOr<pid_t> StartChild(ChildCommand command, ChildPipe& output,
                                 ChildPipe& errors) {
  for (char** variable = environ; *variable != nullptr; ++variable) {
    const std::string text = *variable,
                      name = text.substr(0, text.find('=') + 1);
    if (std::ranges::none_of(command.variables, [&](const auto& set) {
          return set.starts_with(name);
        }))
      command.variables.push_back(text);
  }
  const std::vector<char*> words = NullTerminated(command.words),
                           variables = NullTerminated(command.variables);
  ChildPipe failure;
  const pid_t child = output.ok && errors.ok && failure.ok ? fork() : -1;
  int error = errno;
  if (child == 0) {
    setsid();
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    for (int number = 1; number < NSIG; ++number) signal(number, SIG_DFL);
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, nullptr);
    const int input = command.input >= 0
                          ? command.input
                          : open("/dev/null", O_RDONLY | O_CLOEXEC);
    if (input >= 0 && dup2(input, STDIN_FILENO) >= 0 &&
        dup2(output.ends[1], STDOUT_FILENO) >= 0 &&
        dup2(errors.ends[1], STDERR_FILENO) >= 0 &&
        (command.folder.empty() || chdir(command.folder.c_str()) == 0)) {
      execvpe(words[0], words.data(), variables.data());
    }
    error = errno;
    _exit(write(failure.ends[1], &error, sizeof error) < 0 ? 126 : 127);
  }
  for (ChildPipe* pipe : {&output, &errors, &failure}) pipe->Close(1);
  if (child > 0) {
    if (TEMP_FAILURE_RETRY(read(failure.ends[0], &error, sizeof error)) == 0)
      return child;
    waitpid(child, nullptr, 0);
  }
  return absl::ErrnoToStatus(error, "cannot run " + command.words[0]);
}

}  // namespace

absl::StatusOr<std::string> RunChild(const ChildCommand& command,
                                     ByteSink output) {
  const std::string& program = command.words[0];
  ChildPipe out, errors;
  PARLEY_ASSIGN_OR_RETURN(const pid_t child, StartChild(command, out, errors));
  bool succeeded = false;
  const absl::Cleanup reap = [&] {
    if (!succeeded) kill(-child, SIGKILL);
    TEMP_FAILURE_RETRY(waitpid(child, nullptr, 0));
  };
  const absl::Time deadline = absl::Now() + command.time_limit;
  std::string buffer(1 << 16, '\0'), said;
  siginfo_t end = {};
  // The output is complete only when the child's own children have closed it.
  while (end.si_pid == 0 || (out.ends[0] >= 0 && end.si_status == 0)) {
    if (command.cancelled != nullptr && *command.cancelled)
      return absl::CancelledError(program + " was cancelled");
    if (absl::Now() > deadline) {
      return absl::DeadlineExceededError(
          absl::StrCat(program, " was killed after ",
                       absl::FormatDuration(command.time_limit)));
    }
    pollfd pipes[] = {{out.ends[0], POLLIN, 0}, {errors.ends[0], POLLIN, 0}};
    poll(pipes, 2, out.ends[0] >= 0 ? 50 : 2);
    if (waitid(P_PID, child, &end, WEXITED | WNOHANG | WNOWAIT) != 0)
      return absl::ErrnoToStatus(errno, "cannot wait for " + program);
    PARLEY_RETURN_IF_ERROR(output(out.Read(buffer)));
    absl::StrAppend(&said, errors.Read(buffer).substr(
                               0, kMaxChildErrorBytes - said.size()));
  }
  said = Printable(absl::StripAsciiWhitespace(said), kMaxChildErrorBytes);
  succeeded = end.si_status == 0;
  if (succeeded) return said;
  return absl::UnknownError(
      absl::StrCat(program,
                   end.si_code == CLD_EXITED ? " exited with code "
                                             : " was ended by signal ",
                   end.si_status, said.empty() ? "" : ": ", said));
}

}  // namespace parley
