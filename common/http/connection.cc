#include "common/http/connection.h"

#include <openssl/err.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>

#include "common/rpc/address.h"

namespace parley {
namespace {

using SteadyClock = std::chrono::steady_clock;

// How long a closed connection's last words may take to be read, and how much
// of what the peer still sends is thrown away meanwhile.
constexpr std::chrono::seconds kLingerTime{1};
constexpr size_t kLingerBytes = 1 << 20;

constexpr char kHandshake = 22;  // the first byte of TLS, and of no request

// Waits for `events`. Returns false on a timeout or if the socket is broken.
bool Await(int socket, short events, SteadyClock::time_point deadline) {
  while (true) {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(
        deadline - SteadyClock::now());
    pollfd entry = {.fd = socket, .events = events, .revents = 0};
    const int ready =
        poll(&entry, 1, static_cast<int>(std::max<int64_t>(left.count(), 0)));
    if (ready > 0) return (entry.revents & (events | POLLHUP)) != 0;
    if (ready == 0 || errno != EINTR) return false;
  }
}

}  // namespace

template <typename Operation>
int Connection::Drive(Operation operation, Deadline deadline) {
  while (true) {
    ERR_clear_error();
    const int done = operation(tls_.get());
    if (done > 0) return done;
    const int error = SSL_get_error(tls_.get(), done);
    // A peer may talk without end, and say nothing.
    if (SteadyClock::now() >= deadline) return -1;
    switch (error) {
      case SSL_ERROR_WANT_READ:
        if (!Await(socket_, POLLIN, deadline)) return -1;
        break;
      case SSL_ERROR_WANT_WRITE:
        if (!Await(socket_, POLLOUT, deadline)) return -1;
        break;
      case SSL_ERROR_ZERO_RETURN:
        return 0;
      default:
        return -1;
    }
  }
}

bool Connection::Secure(SSL_CTX* context, Deadline deadline) {
  char first;
  if (!Await(socket_, POLLIN, deadline) ||
      recv(socket_, &first, 1, MSG_PEEK) != 1) {
    return false;
  }
  if (first != kHandshake) return true;
  tls_.reset(SSL_new(context));
  return tls_ != nullptr && SSL_set_fd(tls_.get(), socket_) == 1 &&
         Drive(SSL_accept, deadline) == 1;
}

ssize_t Connection::Read(char* out, size_t size, Deadline deadline) {
  if (tls_ != nullptr) {
    return Drive(
        [=](SSL* tls) { return SSL_read(tls, out, static_cast<int>(size)); },
        deadline);
  }
  while (true) {
    const ssize_t got = recv(socket_, out, size, 0);
    if (got >= 0) return got;
    if (errno != EINTR &&
        (errno != EAGAIN || !Await(socket_, POLLIN, deadline))) {
      return -1;
    }
  }
}

bool Connection::Write(const char* data, size_t size, Deadline deadline) {
  while (size > 0) {
    ssize_t sent;
    if (tls_ != nullptr) {
      const int most = static_cast<int>(std::min<size_t>(size, 1 << 30));
      sent =
          Drive([=](SSL* tls) { return SSL_write(tls, data, most); }, deadline);
      if (sent <= 0) return false;
    } else {
      sent = send(socket_, data, size, MSG_NOSIGNAL);
      if (sent < 0) {
        if (errno != EINTR &&
            (errno != EAGAIN || !Await(socket_, POLLOUT, deadline))) {
          return false;
        }
        continue;
      }
    }
    data += sent;
    size -= sent;
  }
  return true;
}

bool Connection::IsOpen() const {
  pollfd entry = {.fd = socket_, .events = POLLRDHUP, .revents = 0};
  return poll(&entry, 1, 0) == 0;
}

void Connection::Linger() {
  if (tls_ != nullptr) SSL_shutdown(tls_.get());
  shutdown(socket_, SHUT_WR);
  const auto deadline = SteadyClock::now() + kLingerTime;
  char dropped[4096];
  for (size_t bytes = 0; bytes < kLingerBytes;) {
    if (!Await(socket_, POLLIN, deadline)) return;
    const ssize_t got = recv(socket_, dropped, sizeof(dropped), 0);
    if (got <= 0) return;
    bytes += got;
  }
}

std::string Connection::PeerHost() const { return PeerHostOf(socket_); }

}  // namespace parley
