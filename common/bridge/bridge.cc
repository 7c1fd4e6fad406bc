#include "common/bridge/bridge.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <cstring>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/base/stop_signals.h"
#include "common/wire/failure.h"
#include "common/wire/protocol.h"

// Headers before Linux 5.3 lack this number, and such kernels refuse the call.
#ifndef SYS_pidfd_open
#define SYS_pidfd_open 434
#endif

namespace parley {
namespace {

constexpr std::chrono::milliseconds kCancelCheck{20};

absl::Status ScriptEnded() {
  return absl::AbortedError("the script that started this program has ended");
}

absl::Status CallCancelled() {
  return absl::CancelledError("the task was cancelled");
}

absl::Status ProtocolError(absl::string_view what) {
  return absl::AbortedError(absl::StrCat(
      "protocol error: the script that started this program sent ", what));
}

}  // namespace

v1::BridgeExit BridgeExitOf(const absl::Status& status) {
  v1::BridgeExit exit;
  exit.set_code(static_cast<int32_t>(status.code()));
  exit.set_message(std::string(status.message()));
  exit.set_dismissed(CauseOf(status).code() == v1::Cause::DISMISSED);
  return exit;
}

absl::StatusOr<std::unique_ptr<Bridge>> Bridge::Create(int64_t descriptor) {
  const int socket =
      std::in_range<int>(descriptor) ? static_cast<int>(descriptor) : -1;
  int type = 0;
  ucred peer = {};
  socklen_t type_size = sizeof(type), peer_size = sizeof(peer);
  if (getsockopt(socket, SOL_SOCKET, SO_TYPE, &type, &type_size) != 0 ||
      type != SOCK_STREAM ||
      getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &peer_size) != 0 ||
      peer.pid <= 0) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--bridge-fd: ", descriptor, " is not a connected Unix stream socket"));
  }
  fcntl(socket, F_SETFD, FD_CLOEXEC);
  return std::unique_ptr<Bridge>(
      new Bridge(socket, peer.pid, /*is_child=*/false));
}

std::unique_ptr<Bridge> Bridge::ToChild(int socket, pid_t child) {
  return std::unique_ptr<Bridge>(new Bridge(socket, child, /*is_child=*/true));
}

// Processes that the script forked may keep its end of the socket open.
Bridge::Bridge(int socket, pid_t script, bool is_child)
    : socket_(socket),
      script_(static_cast<int>(syscall(SYS_pidfd_open, script, 0))),
      is_child_(is_child) {
  // Signals are for the main thread, which may not have blocked them yet.
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, &before);
  reader_ = std::thread([this] { ReadReplies(); });
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
}

Bridge::~Bridge() {
  {
    MutexLock lock(mu_);
    closing_ = true;
  }
  shutdown(socket_, SHUT_RDWR);
  reader_.join();
  close(socket_);
  if (script_ >= 0) close(script_);
}

absl::StatusOr<v1::BridgeResult> Bridge::Call(
    const v1::BridgeRequest& request, const BridgeCallOptions& options) {
  const auto cancelled = [&options] {
    return options.cancelled != nullptr && *options.cancelled;
  };
  MutexLock turn(call_mu_);
  {
    MutexLock lock(mu_);
    while (abandoned_ && broken_.ok()) {
      if (cancelled()) return CallCancelled();
      changed_.WaitUntil(mu_, std::chrono::steady_clock::now() + kCancelCheck);
    }
    PARLEY_RETURN_IF_ERROR(broken_);
    call_ = &options;
  }
  Send(request, options.memory);
  for (bool cancel_sent = false;;) {
    {
      MutexLock lock(mu_);
      if (!answer_) {
        changed_.WaitUntil(mu_,
                           std::chrono::steady_clock::now() + kCancelCheck);
      }
      if (answer_) return *std::exchange(answer_, std::nullopt);
      if (is_child_ && cancel_sent) {
        call_ = nullptr;
        abandoned_ = true;
        return CallCancelled();
      }
    }
    if (cancelled() && !std::exchange(cancel_sent, true)) {
      v1::BridgeRequest cancel;
      cancel.mutable_cancel();
      Notify(cancel);
    }
  }
}

void Bridge::Notify(const v1::BridgeRequest& request,
                    absl::Span<const ParameterVector* const> memory) {
  Send(request, memory);
}

void Bridge::NotifyExit(const absl::Status& status) {
  v1::BridgeRequest request;
  *request.mutable_exit() = BridgeExitOf(status);
  Notify(request);
}

void Bridge::Send(const v1::BridgeRequest& request,
                  absl::Span<const ParameterVector* const> memory) {
  const auto size = static_cast<uint32_t>(request.ByteSizeLong());
  std::string frame(reinterpret_cast<const char*>(&size), sizeof(size));
  (void)request.AppendToString(&frame);

  iovec rest = {frame.data(), frame.size()};
  msghdr message = {};
  message.msg_iov = &rest;
  message.msg_iovlen = 1;
  std::vector<char> control(CMSG_SPACE(memory.size() * sizeof(int)));
  if (!memory.empty()) {
    message.msg_control = control.data();
    message.msg_controllen = control.size();
    cmsghdr* const header = CMSG_FIRSTHDR(&message);
    header->cmsg_level = SOL_SOCKET;
    header->cmsg_type = SCM_RIGHTS;
    header->cmsg_len = CMSG_LEN(memory.size() * sizeof(int));
    for (size_t i = 0; i < memory.size(); ++i) {
      const int descriptor = memory[i]->descriptor();
      PARLEY_CHECK(descriptor >= 0);
      std::memcpy(CMSG_DATA(header) + i * sizeof(int), &descriptor,
                  sizeof(int));
    }
  }
  MutexLock lock(send_mu_);
  while (rest.iov_len > 0) {
    const ssize_t sent = sendmsg(socket_, &message, MSG_NOSIGNAL);
    if (sent < 0 && errno == EINTR) continue;
    if (sent < 0) {
      shutdown(socket_, SHUT_RDWR);  // The reader reports the failure.
      return;
    }
    rest = {static_cast<char*>(rest.iov_base) + sent, rest.iov_len - sent};
    message.msg_control = nullptr;
    message.msg_controllen = 0;
  }
}

void Bridge::ReadReplies() {
  absl::Status status;
  while (status.ok()) status = ReadReply();
  shutdown(socket_, SHUT_RDWR);  // Ends a Send that nobody reads.
  MutexLock lock(mu_);
  broken_ = status;
  // First, so that the program leaves for this reason and not for a failed
  // call.
  if (!closing_ && !is_child_)
    StopSignals::Raise(std::string(status.message()));
  if (std::exchange(call_, nullptr) != nullptr) answer_ = status;
  changed_.SignalAll();
}

absl::Status Bridge::ReadReply() {
  uint32_t size = 0;
  PARLEY_RETURN_IF_ERROR(
      ReadBytes(reinterpret_cast<char*>(&size), sizeof(size)));
  if (size > kMaxControlBytes) {
    return ProtocolError(absl::StrCat(
        "a message of ", size, " bytes; the limit is ", kMaxControlBytes));
  }
  std::string bytes(size, '\0');
  PARLEY_RETURN_IF_ERROR(ReadBytes(bytes.data(), size));
  v1::BridgeReply reply;
  if (!reply.ParseFromString(bytes) ||
      reply.kind_case() == v1::BridgeReply::KIND_NOT_SET) {
    return ProtocolError("an invalid message");
  }
  if (reply.has_stop()) {
    if (is_child_) return ScriptEnded();
    StopSignals::Raise(reply.stop());
    return absl::OkStatus();
  }
  MutexLock lock(mu_);
  if (reply.has_progress()) {
    if (!(reply.progress() >= 0 && reply.progress() <= 1)) {
      return ProtocolError("a progress that is not from 0 to 1");
    }
    if (call_ != nullptr && call_->fraction != nullptr) {
      *call_->fraction = reply.progress();
    }
    return absl::OkStatus();
  }
  if (std::exchange(abandoned_, false)) return absl::OkStatus();
  if (std::exchange(call_, nullptr) == nullptr) {
    return ProtocolError("an answer without a call");
  }
  if (reply.has_result()) {
    answer_ = std::move(*reply.mutable_result());
  } else {
    v1::Cause::Code cause = v1::Cause::OTHER;
    if (reply.diverged()) cause = v1::Cause::DIVERGED;
    // Like a site whose file is empty, it has no rows that this run could use.
    if (reply.mismatch()) cause = v1::Cause::NO_ROWS;
    answer_ = WithCause(absl::FailedPreconditionError(reply.failure()), cause);
  }
  changed_.SignalAll();
  return absl::OkStatus();
}

absl::Status Bridge::ReadBytes(char* out, size_t size) const {
  while (size > 0) {
    pollfd ready[] = {{socket_, POLLIN, 0}, {script_, POLLIN, 0}};
    if (poll(ready, 2, -1) < 0) continue;
    const ssize_t got = ready[0].revents != 0 ? read(socket_, out, size) : 0;
    if (got <= 0) return ScriptEnded();
    out += got;
    size -= got;
  }
  return absl::OkStatus();
}

}  // namespace parley
