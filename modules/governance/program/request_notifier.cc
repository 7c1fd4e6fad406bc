#include "modules/governance/program/request_notifier.h"

#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/child_process.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/files/file_io.h"
#include "modules/governance/client/approvals.h"
#include "modules/governance/client/request_text.h"

namespace parley {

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
  const ChildOptions options = {
      .lookup = ChildOptions::kSearchPath,
      .variables = {"PARLEY_REQUEST_ID=" + IdOfRequest(request),
                    "PARLEY_REQUEST_RUN=" + Printable(request.config().name()),
                    "PARLEY_REQUEST_SUBMITTER=" +
                        Printable(request.submitted_by()),
                    "PARLEY_REQUEST_CLIENT=" + request.client()},
      .unset_prefix = "PARLEY_REQUEST_",
      .input = input,
      .output = output,
      .errors = output,
      .group = ChildOptions::kNewGroup,
      .reset = ChildOptions::kAllSignals,
      .mask = &ChildOptions::kEmptyMask};
  const auto [process, error] = StartChild(command_, options);
  if (error != 0)
    return absl::ErrnoToStatus(error, "cannot run " + command_[0]);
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
  std::string message(500, '\0');
  message.resize(
      std::max<ssize_t>(pread(output, message.data(), message.size(), 0), 0));
  return absl::UnknownError(absl::StrCat(
      command_[0],
      WIFEXITED(status) ? " exited with code " : " was ended by signal ",
      WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status),
      message.empty() ? "" : ": ",
      Printable(absl::StripAsciiWhitespace(message), 500)));
}

}  // namespace parley
