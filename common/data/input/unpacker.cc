#include "common/data/input/unpacker.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/base/child_process.h"
#include "common/base/printable.h"

namespace parley {

absl::StatusOr<std::unique_ptr<Unpacker>> Unpacker::Start(
    const std::string& program, int input) {
  int ends[2];
  const int messages = memfd_create("messages", MFD_CLOEXEC);
  if (messages < 0 || pipe2(ends, O_CLOEXEC) != 0) {
    const int error = errno;
    if (messages >= 0) close(messages);
    return absl::ErrnoToStatus(error,
                               "cannot create a pipe to decompress the file");
  }
  const ChildOptions options = {.lookup = ChildOptions::kSearchPath,
                                .input = input,
                                .output = ends[1],
                                .errors = messages};
  const auto [process, error] = StartChild({program, "-dc"}, options);
  close(ends[1]);
  if (error == 0) {
    return std::unique_ptr<Unpacker>(
        new Unpacker(program, process, ends[0], messages));
  }
  close(messages);
  close(ends[0]);
  return absl::FailedPreconditionError(absl::StrCat(
      "cannot run ", program, " to decompress the file (", std::strerror(error),
      "); install it, or decompress the file on another machine"));
}

Unpacker::~Unpacker() {
  close(messages_);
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
    // An intact file may need an option, as after zstd --long=31.
    std::string message(400, '\0');
    message.resize(std::max<ssize_t>(
        pread(messages_, message.data(), message.size(), 0), 0));
    absl::RemoveExtraAsciiWhitespace(&message);
    std::replace(message.begin(), message.end(), '\n', ' ');
    end_ = absl::DataLossError(absl::StrCat(
        "the ", program_, " program cannot decompress the file (",
        Printable(message, 400),
        "); if the file is not truncated or corrupt, decompress it yourself"));
  }
  return end_;
}

}  // namespace parley
