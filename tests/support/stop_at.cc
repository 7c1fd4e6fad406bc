// A library for LD_PRELOAD that stops or kills its process just before a chosen
// system call, when the program can no longer check anything.
//
// STOP_AT lists steps, separated by commas. Each is CALL=TEXT, and is passed by
// the next such call whose path, or for sendmsg whose data, contains TEXT. The
// last one raises the signal with the number in STOP_SIGNAL. If that is 0, only
// the calling thread hangs.
//
// As on NFS, a file whose name begins with .nfs cannot be deleted.

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <string>
#include <string_view>

namespace {

std::atomic<const char*> next_step = std::getenv("STOP_AT");

void Pass(std::string_view call, std::string_view subject) {
  const char* text = next_step;
  if (text == nullptr || *text == '\0') return;
  const std::string_view steps = text;
  const std::string_view step = steps.substr(0, steps.find(','));
  if (!step.starts_with(call) ||
      subject.find(step.substr(call.size())) == std::string_view::npos) {
    return;
  }
  const char* const rest = text + std::min(step.size() + 1, steps.size());
  if (next_step.compare_exchange_strong(text, rest) && *rest == '\0') {
    const auto signal = std::strtol(std::getenv("STOP_SIGNAL"), nullptr, 10);
    if (signal == 0) {
      for (;;) pause();
    }
    raise(static_cast<int>(signal));
  }
}

}  // namespace

// NOLINTBEGIN: these have the names and parameters of the C library.
extern "C" {

int rename(const char* from, const char* to) noexcept {
  Pass("rename=", to);
  Pass("remove=", from);
  return static_cast<int>(
      syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0));
}

int unlinkat(int folder, const char* path, int flags) noexcept {
  if (std::string_view(path).find(".nfs") != std::string_view::npos) {
    errno = EBUSY;
    return -1;
  }
  return static_cast<int>(syscall(SYS_unlinkat, folder, path, flags));
}

int remove(const char* path) noexcept {
  const int result = unlinkat(AT_FDCWD, path, 0);
  return result != 0 && errno == EISDIR ? rmdir(path) : result;
}

ssize_t write(int fd, const void* data, size_t bytes) {
  std::array<char, 1000> path = {};
  if (readlink(("/proc/self/fd/" + std::to_string(fd)).c_str(), path.data(),
               path.size() - 1) > 0) {
    Pass("write=", path.data());
  }
  return syscall(SYS_write, fd, data, bytes);
}

ssize_t sendmsg(int fd, const msghdr* message, int flags) {
  std::string data;
  for (size_t i = 0; i < message->msg_iovlen; ++i) {
    data.append(static_cast<const char*>(message->msg_iov[i].iov_base),
                message->msg_iov[i].iov_len);
  }
  Pass("sendmsg=", data);
  return syscall(SYS_sendmsg, fd, message, flags);
}
}
// NOLINTEND
