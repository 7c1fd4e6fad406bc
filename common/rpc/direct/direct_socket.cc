#include "common/rpc/direct/direct_socket.h"

#include <linux/inet_diag.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/base/status_macros.h"
#include "common/rpc/address.h"
#include "common/rpc/tls/psk_tls.h"

namespace parley {
namespace {

// What is encrypted at once, and what the system holds that it cannot send yet:
// little enough to stay in the cache, and for a sender to see a link stall.
constexpr int kUnsentBytes = 128 << 10;
// Keeps an idle connection known to routers that translate addresses. It is the
// gRPC call that finds out whether the other end is gone.
constexpr int kProbeSeconds = 30;

absl::Status SocketError() {
  return absl::UnavailableError(std::strerror(errno));
}

// Parses a numeric or Unix address. Returns its size, or 0 if it is invalid.
socklen_t ParseNumeric(absl::string_view text, sockaddr_storage* address) {
  if (absl::ConsumePrefix(&text, "unix:")) {
    auto* const local = reinterpret_cast<sockaddr_un*>(address);
    if (text.size() >= sizeof(local->sun_path)) return 0;
    local->sun_family = AF_UNIX;
    text.copy(local->sun_path, text.size());
    return sizeof(*local);
  }
  const HostAndPort parts = SplitAddress(text);
  addrinfo hints = {}, *found = nullptr;
  hints.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
  hints.ai_socktype = SOCK_STREAM;
  if (getaddrinfo(parts.host.c_str(), parts.port.c_str(), &hints, &found) !=
      0) {
    return 0;
  }
  const socklen_t size = found->ai_addrlen;
  std::memcpy(address, found->ai_addr, size);
  freeaddrinfo(found);
  return size;
}

}  // namespace

DirectSocket::DirectSocket(int fd) : fd_(fd) {
  // A Unix socket has no use for these, and refuses them.
  const auto set = [fd](int level, int name, int value) {
    setsockopt(fd, level, name, &value, sizeof(value));
  };
  set(IPPROTO_TCP, TCP_NODELAY, 1);
  set(IPPROTO_TCP, TCP_NOTSENT_LOWAT, kUnsentBytes);
  set(IPPROTO_TCP, TCP_KEEPIDLE, kProbeSeconds);
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  // A receiver that waits for room reads nothing, and is not gone for that.
  set(IPPROTO_TCP, TCP_USER_TIMEOUT, 0);
}

DirectSocket::~DirectSocket() {
  // What is not sent yet belongs to a transfer that was given up, and would
  // take a slow link from the next one.
  const linger drop = {.l_onoff = 1, .l_linger = 0};
  setsockopt(fd_, SOL_SOCKET, SO_LINGER, &drop, sizeof(drop));
  close(fd_);
}

absl::StatusOr<std::unique_ptr<DirectSocket>> DirectSocket::Dial(
    const DirectTicket& ticket) {
  sockaddr_storage address = {};
  const socklen_t size = ParseNumeric(ticket.address, &address);
  if (size == 0) return absl::UnavailableError("unsupported address type");
  const int fd =
      socket(address.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return SocketError();
  std::unique_ptr<DirectSocket> dialled(new DirectSocket(fd));
  if (connect(fd, reinterpret_cast<sockaddr*>(&address), size) != 0 &&
      errno != EINPROGRESS) {
    return SocketError();
  }
  dialled->unsent_ = absl::StrCat(kDirectMagic, ticket.id);
  if (ticket.key.empty()) return dialled;
  PARLEY_ASSIGN_OR_RETURN(
      dialled->tls_,
      PskTls::Create(PskTls::Role::kClient, ticket.key, fd, &dialled->unsent_));
  return dialled;
}

absl::StatusOr<std::unique_ptr<DirectSocket>> DirectSocket::Accept(
    int fd, const DirectTicket& ticket) {
  std::unique_ptr<DirectSocket> accepted(new DirectSocket(fd));
  if (ticket.key.empty()) return accepted;
  PARLEY_ASSIGN_OR_RETURN(accepted->tls_,
                          PskTls::Create(PskTls::Role::kServer, ticket.key, fd,
                                         &accepted->unsent_));
  return accepted;
}

std::optional<DirectSocket::BbrState> DirectSocket::Bbr() const {
  tcp_bbr_info info = {};
  socklen_t size = sizeof(info);
  // The other algorithms return a shorter structure, or none.
  if (getsockopt(fd_, IPPROTO_TCP, TCP_CC_INFO, &info, &size) != 0 ||
      size < sizeof(info)) {
    return std::nullopt;
  }
  constexpr uint32_t kUnitGain = 256;
  return BbrState{
      std::min(absl::Microseconds(info.bbr_min_rtt), absl::Seconds(1)),
      info.bbr_pacing_gain > 2 * kUnitGain};
}

absl::StatusOr<bool> DirectSocket::Handshake() {
  bool agreed = true;
  if (tls_ != nullptr) {
    PARLEY_ASSIGN_OR_RETURN(agreed, tls_->Handshake());
  }
  PARLEY_ASSIGN_OR_RETURN(const bool flushed, Flush());
  return agreed && flushed;
}

absl::StatusOr<size_t> DirectSocket::Read(absl::Span<char> into) {
  if (tls_ != nullptr) return tls_->Read(into);
  if (unread_.empty()) {
    if (into.size() >= sizeof read_ahead_) return Receive(into);
    PARLEY_ASSIGN_OR_RETURN(const size_t count,
                            Receive(absl::MakeSpan(read_ahead_)));
    unread_ = {read_ahead_, count};
  }
  const size_t count = unread_.copy(into.data(), into.size());
  unread_.remove_prefix(count);
  return count;
}

absl::StatusOr<size_t> DirectSocket::Receive(absl::Span<char> into) {
  const ssize_t count = recv(fd_, into.data(), into.size(), 0);
  if (count > 0) return count;
  if (count == 0) {
    return absl::UnavailableError("connection closed by the other end");
  }
  if (errno == EAGAIN) return 0;
  return SocketError();
}

absl::StatusOr<size_t> DirectSocket::Write(absl::Span<iovec> pieces,
                                           bool more) {
  if (tls_ == nullptr) return Send(pieces, more);
  PARLEY_ASSIGN_OR_RETURN(const bool flushed, Flush());
  if (!flushed) return 0;
  unsent_.reserve(kUnsentBytes + 1024);  // for what TLS adds
  size_t taken = 0;
  for (const iovec& piece : pieces) {
    const size_t size = std::min(piece.iov_len, kUnsentBytes - taken);
    PARLEY_RETURN_IF_ERROR(
        tls_->Write({static_cast<const char*>(piece.iov_base), size}));
    taken += size;
  }
  return taken;
}

absl::StatusOr<bool> DirectSocket::Flush() {
  while (sent_ < unsent_.size()) {
    iovec rest = {unsent_.data() + sent_, unsent_.size() - sent_};
    PARLEY_ASSIGN_OR_RETURN(const size_t count,
                            Send({&rest, 1}, /*more=*/false));
    if (count == 0) return false;
    sent_ += count;
  }
  std::string().swap(unsent_);  // an idle connection keeps no buffer
  sent_ = 0;
  return true;
}

absl::StatusOr<size_t> DirectSocket::Send(absl::Span<iovec> pieces, bool more) {
  msghdr message = {};
  message.msg_iov = pieces.data();
  message.msg_iovlen = pieces.size();
  const ssize_t count =
      sendmsg(fd_, &message, MSG_NOSIGNAL | (more ? MSG_MORE : 0));
  if (count >= 0) return count;
  if (errno == EAGAIN) return 0;
  return SocketError();
}

}  // namespace parley
