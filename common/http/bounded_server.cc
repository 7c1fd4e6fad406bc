#include "common/http/bounded_server.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <optional>

#include "common/base/executor.h"
#include "common/base/log.h"
#include "common/base/own_user.h"
#include "common/http/connection.h"

namespace parley {
namespace {

using SteadyClock = std::chrono::steady_clock;

// Where a connection cannot be taken, for lack of descriptors or memory.
constexpr int kRetryMs = 100;
constexpr std::chrono::seconds kWarnEvery{10};

// A connection as httplib reads and writes it. The versions of httplib differ
// in their virtual functions, so no member is marked as an override.
// NOLINTBEGIN(modernize-use-override)
class BoundedStream final : public httplib::Stream {
 public:
  BoundedStream(Connection* connection, SteadyClock::time_point deadline)
      : connection_(*connection), deadline_(deadline) {}

  bool is_readable() const { return !buffer_.empty(); }
  bool is_writable() const { return connection_.IsOpen(); }
  bool wait_readable() const { return true; }  // `read` waits by itself.
  bool wait_writable() const { return is_writable(); }
  time_t duration() const { return 0; }  // Only httplib's client uses it.

  ssize_t read(char* out, size_t size) {
    if (next_ == buffer_.size()) {
      const size_t allowed = BoundedServer::kMaxRequestBytes - taken_;
      if (allowed == 0) return -1;
      buffer_.resize(std::min<size_t>(allowed, 4096));
      const ssize_t got =
          connection_.Read(buffer_.data(), buffer_.size(), deadline_);
      buffer_.resize(std::max<ssize_t>(got, 0));
      next_ = 0;
      taken_ += buffer_.size();
      if (got <= 0) return got;
    }
    const size_t count = std::min(size, buffer_.size() - next_);
    std::copy_n(buffer_.data() + next_, count, out);
    next_ += count;
    return static_cast<ssize_t>(count);
  }

  // All of it, or -1.
  ssize_t write(const char* data, size_t size) {
    const auto deadline = SteadyClock::now() + BoundedServer::kWriteTime;
    return connection_.Write(data, size, deadline) ? static_cast<ssize_t>(size)
                                                   : -1;
  }

  void get_remote_ip_and_port(std::string& ip, int&) const {
    ip = connection_.PeerHost();
  }
  // Nobody asks.
  void get_local_ip_and_port(std::string&, int&) const {}
  socket_t socket() const { return connection_.socket(); }

 private:
  Connection& connection_;
  const SteadyClock::time_point deadline_;
  std::string buffer_;
  size_t next_ = 0;   // in buffer_
  size_t taken_ = 0;  // in all
};
// NOLINTEND(modernize-use-override)

// Runs connections on so many threads; whoever brings another one waits. The
// destructor waits for all.
class BoundedTasks {
 public:
  explicit BoundedTasks(int threads) : free_(threads), threads_(threads) {}

  void Run(Closure task) {
    {
      MutexLock lock(mu_);
      while (free_ == 0) freed_.Wait(mu_);
      --free_;
    }
    threads_.Post([this, task = std::move(task)]() mutable {
      std::move(task)();
      MutexLock lock(mu_);
      ++free_;
      freed_.Signal();
    });
  }

 private:
  Mutex mu_;
  CondVar freed_;
  int free_ GUARDED_BY(mu_);
  ThreadPool threads_;
};

}  // namespace

BoundedServer::BoundedServer(int max_connections, ServerTls* tls)
    : max_connections_(max_connections),
      tls_(tls),
      wake_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  PARLEY_CHECK(wake_ >= 0);
  // Not httplib's own, which let two servers listen at one port.
  set_socket_options([](socket_t socket) {
    const int yes = 1;
    setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
  });
  set_tcp_nodelay(true);
}

BoundedServer::~BoundedServer() {
  const int listener = svr_sock_.exchange(INVALID_SOCKET);
  if (listener != INVALID_SOCKET) close(listener);
  close(wake_);
}

void BoundedServer::Serve() {
  const int listener = svr_sock_;
  // One that waited may be gone when it is accepted.
  fcntl(listener, F_SETFL, fcntl(listener, F_GETFL) | O_NONBLOCK);
  BoundedTasks tasks(max_connections_);
  pollfd polled[] = {{wake_, POLLIN, 0}, {listener, POLLIN, 0}};
  std::optional<SteadyClock::time_point> warned;
  while (true) {
    if (poll(polled, 2, -1) < 0) continue;  // a signal
    if (polled[0].revents != 0) break;
    const int socket =
        accept4(listener, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (socket >= 0 && !AdmitsConnection(socket)) {
      close(socket);
      continue;
    }
    if (socket >= 0) {
      tasks.Run([this, socket] { process_and_close_socket(socket); });
      continue;
    }
    if (errno == EAGAIN || errno == ECONNABORTED || errno == EINTR) continue;
    if (const auto now = SteadyClock::now();
        !warned || now - *warned >= kWarnEvery) {
      LogWarning("cannot accept a connection to the live page, retrying: ",
                 std::strerror(errno));
      warned = now;
    }
    poll(polled, 1, kRetryMs);
  }
  svr_sock_ = INVALID_SOCKET;  // by which httplib knows that it is to end
  close(listener);
}

bool BoundedServer::process_and_close_socket(socket_t socket) {
  {
    MutexLock lock(mu_);
    if (stopped_) {
      close(socket);
      return false;
    }
    open_.insert(socket);
  }
  const bool answered = Answer(socket);
  MutexLock lock(mu_);
  open_.erase(socket);
  close(socket);
  return answered;
}

bool BoundedServer::Answer(int socket) {
  const auto deadline = SteadyClock::now() + kReadTime;
  Connection connection(socket);
  const std::string host = connection.PeerHost();
  if (tls_ != nullptr && !connection.Secure(tls_->Context().get(), deadline)) {
    if (connection.tls() != nullptr && on_failed_handshake_) {
      const auto result = SSL_get_verify_result(connection.tls());
      const char* const reason =
          result != X509_V_OK ? X509_verify_cert_error_string(result)
                              : ERR_reason_error_string(ERR_peek_error());
      // Without a reason, the peer only went away or was too slow.
      if (reason != nullptr) on_failed_handshake_(host, reason);
    }
    return false;
  }
  BoundedStream stream(&connection, deadline);
  bool closed = false;
  const auto set_up = [&connection](httplib::Request& request) {
    request.ssl = connection.tls();
    // Compressing would cost the machine that coordinates more than it saves;
    // parts of a page are of use to nobody.
    request.headers.erase("Accept-Encoding");
    request.ranges.clear();
  };
  // Newer versions of httplib take the addresses as arguments.
  const bool answered = [&](auto& self) {
    if constexpr (requires {
                    self.process_request(stream, true, closed, set_up);
                  }) {
      return self.process_request(stream, true, closed, set_up);
    } else {
      return self.process_request(stream, host, 0, "", 0, true, closed, set_up);
    }
  }(*this);
  if (answered) connection.Linger();
  return answered;
}

void BoundedServer::Stop() {
  {
    MutexLock lock(mu_);
    stopped_ = true;
    for (const int socket : open_) shutdown(socket, SHUT_RDWR);
  }
  const uint64_t one = 1;
  PARLEY_CHECK(write(wake_, &one, sizeof(one)) == sizeof(one));
}

}  // namespace parley
