#include "common/data/input/spooled_pipe.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

constexpr size_t kPipeBlock = 1 << 20;
constexpr int kWriterWithin = 10'000;  // ms; a named pipe may never have one

absl::Status Wrong(absl::StatusCode code, const std::string& path) {
  return absl::Status(code, absl::StrCat(path, ": ", std::strerror(errno)));
}

// `from` does not block.
absl::Status Copy(int from, const std::string& path, int to) {
  std::vector<char> block(kPipeBlock);
  bool any = false, waited = false;
  while (true) {
    pollfd more = {.fd = from, .events = POLLIN, .revents = 0};
    const ssize_t got = read(from, block.data(), block.size());
    if (got < 0 && errno == EINTR) continue;
    if (got < 0 && errno == EAGAIN) {  // somebody writes, and takes a while
      poll(&more, 1, -1);
      continue;
    }
    if (got == 0 && !any && !std::exchange(waited, true)) {
      poll(&more, 1, kWriterWithin);
      continue;
    }
    if (got < 0) return Wrong(absl::StatusCode::kFailedPrecondition, path);
    if (got == 0 && !any) {
      return absl::FailedPreconditionError(absl::StrCat(
          path,
          ": the pipe is empty: the command that writes to it failed, or "
          "another program has already read it. If several programs need the "
          "data, such as a run's clients, save it to a file"));
    }
    if (got == 0) return absl::OkStatus();
    any = true;
    PARLEY_RETURN_IF_ERROR(AppendToNamelessFile(
        to, {block.data(), static_cast<size_t>(got)}, "the pipe " + path));
  }
}

// Returns the file that has all of the pipe.
absl::StatusOr<int> Spool(const DataPath& pipe) {
  const int from =
      open(pipe.place().c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (from < 0) {
    return Wrong(absl::StatusCode::kFailedPrecondition, pipe.name());
  }
  absl::StatusOr<int> file = MakeNamelessFile();
  absl::Status copied = file.status();
  if (file.ok()) copied = Copy(from, pipe.name(), *file);
  close(from);
  if (copied.ok()) return file;
  if (file.ok()) close(*file);
  return copied;
}

}  // namespace

absl::StatusOr<int> MakeNamelessFile() {
  const char* const folder = std::getenv("TMPDIR");
  std::string path = absl::StrCat(
      folder != nullptr && *folder != '\0' ? folder : "/tmp", "/parleyXXXXXX");
  const int file = mkostemp(path.data(), O_CLOEXEC);
  if (file < 0) return Wrong(absl::StatusCode::kResourceExhausted, path);
  unlink(path.c_str());
  return file;
}

absl::Status AppendToNamelessFile(int file, absl::string_view bytes,
                                  absl::string_view what) {
  while (!bytes.empty()) {
    const ssize_t put =
        TEMP_FAILURE_RETRY(write(file, bytes.data(), bytes.size()));
    if (put < 0) {
      return Wrong(absl::StatusCode::kResourceExhausted,
                   absl::StrCat("cannot copy ", what, " to $TMPDIR"));
    }
    bytes.remove_prefix(put);
  }
  return absl::OkStatus();
}

absl::StatusOr<int> OpenPipe(const DataPath& pipe, const struct stat& info) {
  static Mutex& mu = *new Mutex;
  static auto& spooled = *new std::map<std::pair<uint64_t, uint64_t>, int>;
  MutexLock lock(mu);
  const std::pair<uint64_t, uint64_t> key(info.st_dev, info.st_ino);
  auto found = spooled.find(key);
  if (found == spooled.end()) {
    // While this is open, no later pipe gets the number of a deleted one.
    const int held = open(pipe.place().c_str(), O_PATH | O_CLOEXEC);
    if (held < 0) {
      return Wrong(absl::StatusCode::kFailedPrecondition, pipe.name());
    }
    const absl::StatusOr<int> file = Spool(pipe);
    if (!file.ok()) {
      close(held);
      return file.status();
    }
    found = spooled.emplace(key, *file).first;
  }
  const std::string again = absl::StrCat("/proc/self/fd/", found->second);
  const int file = open(again.c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) {
    return Wrong(absl::StatusCode::kFailedPrecondition, pipe.name());
  }
  return file;
}

}  // namespace parley
