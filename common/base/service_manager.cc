#include "common/base/service_manager.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "common/base/log.h"

namespace parley {
namespace {

constexpr char kSocket[] = "NOTIFY_SOCKET";
constexpr char kWatchdog[] = "WATCHDOG_USEC";
constexpr char kWatched[] = "WATCHDOG_PID";

// What has to arrive. The rest is told again, so the program does not wait for
// a manager that has much to do.
constexpr absl::string_view kReady = "READY=1\n";

// How old a status may be.
constexpr absl::Duration kStatusEvery = absl::Seconds(2);

std::string Take(const char* name) {
  const char* const value = std::getenv(name);
  std::string taken = value == nullptr ? "" : value;
  unsetenv(name);
  return taken;
}

}  // namespace

ServiceManager::ServiceManager() : socket_(Take(kSocket)) {
  const std::string watched = Take(kWatched);
  int64_t microseconds = 0;
  if (absl::SimpleAtoi(Take(kWatchdog), &microseconds) && microseconds > 0 &&
      (watched.empty() || watched == absl::StrCat(getpid()))) {
    watchdog_ = absl::Microseconds(microseconds);
  }
}

ServiceManager::~ServiceManager() {
  MutexLock lock(mu_);
  if (fd_ >= 0) close(fd_);
}

void ServiceManager::Notify(absl::string_view state, absl::string_view status) {
  if (socket_.empty()) return;
  MutexLock lock(mu_);
  const bool news = !status.empty() && status != status_;
  if (!news && state.empty()) return;
  // One line is all that it can be.
  const std::string line =
      news ? absl::StrCat("STATUS=", absl::StrReplaceAll(status, {{"\n", " "}}),
                          "\n")
           : "";
  if (Send(absl::StrCat(state, line), state == kReady ? 0 : MSG_DONTWAIT)) {
    if (news) status_ = std::string(status);
  } else if (errno != EAGAIN && !std::exchange(failed_, true)) {
    LogWarning("cannot report status to the service manager at ", kSocket, "=",
               socket_, ": ", std::strerror(errno));
  }
}

bool ServiceManager::Send(absl::string_view text, int flags) {
  sockaddr_un address = {};
  address.sun_family = AF_UNIX;
  if (socket_.size() >= sizeof(address.sun_path)) {
    errno = ENAMETOOLONG;
    return false;
  }
  std::memcpy(address.sun_path, socket_.data(), socket_.size());
  if (socket_[0] == '@') address.sun_path[0] = '\0';  // not a file
  if (fd_ < 0) fd_ = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd_ < 0) return false;
  const auto size =
      static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + socket_.size());
  return sendto(fd_, text.data(), text.size(), flags | MSG_NOSIGNAL,
                reinterpret_cast<const sockaddr*>(&address), size) >= 0;
}

ServiceBeat::ServiceBeat(ServiceManager* manager, Executor* loop,
                         std::function<std::string()> status)
    : manager_(manager), status_(std::move(status)), loop_(loop) {
  manager_->Notify(kReady, "");
}

absl::Duration ServiceBeat::every() const {
  if (manager_->socket_.empty()) return absl::InfiniteDuration();
  // Well before the time is over: the machine may be busy.
  return std::min(kStatusEvery, manager_->watchdog_ / 3);
}

void ServiceBeat::Beat() {
  if (manager_->socket_.empty()) return;
  loop_.Post([this] {
    manager_->Notify(
        manager_->watchdog_ < absl::InfiniteDuration() ? "WATCHDOG=1\n" : "",
        status_());
  });
}

}  // namespace parley
