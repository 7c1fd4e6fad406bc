#include "modules/governance/program/request_notifier.h"

#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>

#include "absl/cleanup/cleanup.h"
#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "modules/governance/client/approvals.h"
#include "modules/governance/client/request_text.h"

namespace parley {
namespace {

std::vector<char*> PointersTo(std::vector<std::string>& words) {
  std::vector<char*> pointers(words.size() + 1, nullptr);
  for (size_t i = 0; i < words.size(); ++i) pointers[i] = words[i].data();
  return pointers;
}

std::vector<std::string> EnvironmentFor(const v1::RunRequest& request) {
  std::vector<std::string> variables = {
      "PARLEY_REQUEST_ID=" + IdOfRequest(request),
      "PARLEY_REQUEST_RUN=" + Printable(request.config().name()),
      "PARLEY_REQUEST_SUBMITTER=" + Printable(request.submitted_by()),
      "PARLEY_REQUEST_CLIENT=" + request.client()};
  for (char** variable = environ; *variable != nullptr; ++variable) {
    if (std::string_view(*variable).starts_with("PARLEY_REQUEST_")) continue;
    variables.emplace_back(*variable);
  }
  return variables;
}

// Starts the command in its own process group, without the client's blocked and
// ignored signals.
absl::StatusOr<pid_t> SpawnCommand(std::vector<std::string> words,
                                   std::vector<std::string> variables,
                                   int input, int output) {
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
  posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
  posix_spawn_file_actions_adddup2(&actions, output, STDERR_FILENO);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t signals;
  sigemptyset(&signals);
  posix_spawnattr_setsigmask(&attributes, &signals);
  sigfillset(&signals);
  posix_spawnattr_setsigdefault(&attributes, &signals);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP |
                                            POSIX_SPAWN_SETSIGMASK |
                                            POSIX_SPAWN_SETSIGDEF);
  pid_t process = 0;
  const int error =
      posix_spawnp(&process, words[0].c_str(), &actions, &attributes,
                   PointersTo(words).data(), PointersTo(variables).data());
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&actions);
  if (error != 0) return absl::ErrnoToStatus(error, "cannot run " + words[0]);
  return process;
}

}  // namespace

void RequestNotifier::Notify(const v1::RunRequest& request) {
  const auto warn =
      [run = Printable(request.config().name())](absl::string_view reason) {
        LogWarning("the notify command failed for run ", run, ": ", reason);
      };
  // A coordinator must not be able to fill the memory.
  if (waiting_ >= static_cast<int>(ApprovalFolder::kMaxPending)) {
    return warn("too many earlier notifications are waiting");
  }
  ++waiting_;
  thread_.Post([this, request, warn] {
    const absl::Status status = RunCommand(request);
    if (!status.ok()) warn(status.message());
    --waiting_;
  });
}

absl::Status RequestNotifier::RunCommand(const v1::RunRequest& request) const {
  if (stopping_) return absl::CancelledError("the client is shutting down");
  const std::string text =
      absl::StrCat(FormatRequest(DescribeRequest(request)),
                   "\nTo decide, open the site's page or run:\n  ", approve_,
                   " ", IdOfRequest(request), "\n");
  // Unlike pipes, files in memory cannot block either process.
  const int input = memfd_create("request", MFD_CLOEXEC);
  const int output = memfd_create("output", MFD_CLOEXEC);
  const absl::Cleanup closer = [input, output] {
    if (input >= 0) close(input);
    if (output >= 0) close(output);
  };
  if (input < 0 || output < 0 ||
      pwrite(input, text.data(), text.size(), 0) != std::ssize(text)) {
    return FileError("pass the request to", command_[0]);
  }
  PARLEY_ASSIGN_OR_RETURN(
      const pid_t process,
      SpawnCommand(command_, EnvironmentFor(request), input, output));
  const absl::Time deadline = absl::Now() + kTimeLimit;
  int status = 0;
  while (waitpid(process, &status, WNOHANG) == 0) {
    if (stopping_ || absl::Now() > deadline) {
      kill(-process, SIGKILL);
      waitpid(process, nullptr, 0);
      return absl::CancelledError(stopping_
                                      ? "the client is shutting down"
                                      : "it was killed after " +
                                            absl::FormatDuration(kTimeLimit));
    }
    absl::SleepFor(absl::Milliseconds(50));
  }
  if (status == 0) return absl::OkStatus();
  std::string said(500, '\0');
  said.resize(std::max<ssize_t>(pread(output, said.data(), said.size(), 0), 0));
  return absl::UnknownError(absl::StrCat(
      command_[0],
      WIFEXITED(status) ? " exited with code " : " was ended by signal ",
      WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status),
      said.empty() ? "" : ": ",
      Printable(absl::StripAsciiWhitespace(said), 500)));
}

}  // namespace parley
