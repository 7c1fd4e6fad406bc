#include "common/rpc/listener.h"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/own_user.h"
#include "common/rpc/address.h"
#include "common/rpc/channel.h"

namespace parley {
namespace {

// Of the program itself: files, and what runs it.
constexpr int kOwnDescriptors = 128;  // at most
constexpr int kRetryMs = 100;         // when there is no descriptor
constexpr absl::Duration kWarnEvery = absl::Seconds(10);

int DescriptorLimit() {
  rlimit files;
  if (getrlimit(RLIMIT_NOFILE, &files) != 0) return 1024;
  return static_cast<int>(std::min<rlim_t>(files.rlim_cur, 1 << 30));
}

// A listening socket at one of the addresses that a name stands for; -1 and
// errno. `port` replaces that of the address, unless it is 0.
int ListenAt(const addrinfo& at, int port, int v6_only) {
  const int fd =
      socket(at.ai_family, at.ai_socktype | SOCK_CLOEXEC | SOCK_NONBLOCK,
             at.ai_protocol);
  if (fd < 0) return -1;
  const int on = 1;
  // Connections of the past do not hinder.
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
  sockaddr_storage address = {};
  std::memcpy(&address, at.ai_addr, at.ai_addrlen);
  if (at.ai_family == AF_INET6) {
    // [::] alone takes IPv4, too.
    setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &v6_only, sizeof(v6_only));
    if (port != 0) {
      reinterpret_cast<sockaddr_in6*>(&address)->sin6_port =
          htons(static_cast<uint16_t>(port));
    }
  } else if (port != 0) {
    reinterpret_cast<sockaddr_in*>(&address)->sin_port =
        htons(static_cast<uint16_t>(port));
  }
  if (bind(fd, reinterpret_cast<sockaddr*>(&address), at.ai_addrlen) == 0 &&
      listen(fd, SOMAXCONN) == 0) {
    return fd;
  }
  const int error = errno;
  close(fd);
  errno = error;
  return -1;
}

// Returns a copy of a direct connection's descriptor, or -1 if there is no
// room. It goes beyond the connection limit, where it takes no client's place.
// Under a lower RLIMIT_NOFILE it may use the top quarter of the connections'
// descriptors instead, unless those have already reached that quarter.
int CopyForDirectUse(int fd, int first_refused) {
  const int beyond =
      fcntl(fd, F_DUPFD_CLOEXEC, first_refused + kOwnDescriptors);
  const int first_shared = first_refused - first_refused / 4;
  if (beyond >= 0 || fd >= first_shared) return beyond;
  const int shared = fcntl(fd, F_DUPFD_CLOEXEC, first_shared);
  if (shared < first_refused) return shared;
  close(shared);
  return -1;
}

int PortOf(int fd) {
  sockaddr_storage address = {};
  socklen_t size = sizeof(address);
  getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size);
  return ntohs(address.ss_family == AF_INET6
                   ? reinterpret_cast<sockaddr_in6*>(&address)->sin6_port
                   : reinterpret_cast<sockaddr_in*>(&address)->sin_port);
}

}  // namespace

absl::StatusOr<std::unique_ptr<Listener>> Listener::Open(
    const std::vector<std::string>& addresses, int max_connections,
    bool owner_only) {
  std::unique_ptr<Listener> listener(new Listener);
  const int limit = DescriptorLimit();
  listener->first_refused_ =
      std::min(limit - std::min(kOwnDescriptors, limit / 4),
               max_connections + kOwnDescriptors);
  std::string why, address;
  for (size_t i = 0; i < addresses.size() && why.empty(); ++i) {
    address = addresses[i];
    absl::string_view path = address;
    why = absl::ConsumePrefix(&path, "unix:")
              ? listener->OpenUnix(std::string(path), owner_only)
              : listener->OpenNetwork(address);
  }
  if (why.empty()) {
    listener->sorter_ = std::make_unique<ConnectionSorter>(
        std::chrono::milliseconds(kHandshakeTimeoutMs));
    listener->wake_ = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (listener->wake_ < 0 || listener->sorter_->fd() < 0) {
      why = std::strerror(errno);
    }
  }
  // The lowest descriptor that was free: connections have those from here on.
  listener->room_ = std::max(listener->first_refused_ - listener->wake_, 0);
  if (why.empty()) return listener;
  return absl::UnavailableError(
      absl::StrCat("cannot listen on ", address, ": ", why));
}

std::string Listener::OpenNetwork(const std::string& address) {
  if (const absl::Status checked = CheckAddress(address); !checked.ok()) {
    return std::string(checked.message());
  }
  const HostAndPort parts = SplitAddress(address);
  addrinfo hints = {};
  hints.ai_flags = AI_PASSIVE;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (const int error =
          getaddrinfo(parts.host.empty() ? nullptr : parts.host.c_str(),
                      parts.port.c_str(), &hints, &found);
      error != 0) {
    return gai_strerror(error);
  }
  std::string why = "the host name resolves to no address";
  int port = 0;
  bool listens = false, in_use = false;
  for (const addrinfo* a = found; a != nullptr && !in_use; a = a->ai_next) {
    // Two names may stand for one address.
    const std::string bytes(reinterpret_cast<const char*>(a->ai_addr),
                            a->ai_addrlen);
    if (!bound_.contains(bytes)) {
      const int fd = ListenAt(*a, port, found->ai_next != nullptr);
      if (fd < 0) {
        why = std::strerror(errno);
        // Some of the clients would reach another program.
        in_use = errno == EADDRINUSE && parts.port != "0";
        if (in_use) why += "; use port 0 to pick a free port";
        continue;
      }
      bound_.insert(bytes);
      port = PortOf(fd);
      if (listeners_.empty()) port_ = port;
      listeners_.push_back(fd);
    }
    listens = true;
  }
  freeaddrinfo(found);
  return listens && !in_use ? "" : why;
}

std::string Listener::OpenUnix(const std::string& path, bool owner_only) {
  sockaddr_un address = {};
  address.sun_family = AF_UNIX;
  if (path.empty() || path.size() >= sizeof(address.sun_path)) {
    return absl::StrCat("the socket path must be 1 to ",
                        sizeof(address.sun_path) - 1, " bytes long");
  }
  std::memcpy(address.sun_path, path.data(), path.size());
  const auto* at = reinterpret_cast<const sockaddr*>(&address);
  const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return std::strerror(errno);
  listeners_.push_back(fd);
  if (struct stat file; lstat(path.c_str(), &file) == 0) {
    if (!S_ISSOCK(file.st_mode)) return "the path exists and is not a socket";
    const int probe =
        socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    const bool dead = probe >= 0 && connect(probe, at, sizeof(address)) != 0 &&
                      errno == ECONNREFUSED;
    if (probe >= 0) close(probe);
    if (!dead) return "another server is listening on this socket";
    unlink(path.c_str());
  }
  if (bind(fd, at, sizeof(address)) != 0) return std::strerror(errno);
  socket_file_ = path;
  // Before it listens, nobody gets in.
  if (owner_only && chmod(path.c_str(), S_IRUSR | S_IWUSR) != 0) {
    return std::strerror(errno);
  }
  return listen(fd, SOMAXCONN) == 0 ? "" : std::strerror(errno);
}

Listener::~Listener() {
  Stop();
  if (wake_ >= 0) close(wake_);
}

void Listener::Start(std::unique_ptr<Acceptor> acceptor, IssuedTickets* tickets,
                     OnRefusal on_refusal,
                     std::unique_ptr<Acceptor> enrolment) {
  enrolment_ = std::move(enrolment);
  on_refusal_ = std::move(on_refusal);
  tickets_ = tickets;
  acceptor_ = std::move(acceptor);
  thread_ = std::thread([this] { Loop(); });
}

void Listener::Stop() {
  if (thread_.joinable()) {
    const uint64_t one = 1;
    PARLEY_CHECK(write(wake_, &one, sizeof(one)) == sizeof(one));
    thread_.join();
  }
  // First the file: one that takes its place from now on is another's.
  if (!socket_file_.empty()) unlink(std::exchange(socket_file_, "").c_str());
  for (const int fd : std::exchange(listeners_, {})) close(fd);
  sorter_.reset();
  acceptor_.reset();
  enrolment_.reset();
}

void Listener::Loop() {
  std::vector<pollfd> fds = {{wake_, POLLIN, 0}, {sorter_->fd(), POLLIN, 0}};
  for (const int fd : listeners_) fds.push_back({fd, POLLIN, 0});
  absl::Time warned = absl::InfinitePast();
  while (true) {
    if (poll(fds.data(), fds.size(), sorter_->timeout()) < 0 &&
        errno != EINTR) {
      return;
    }
    if (fds[0].revents != 0) return;
    bool room = true;
    for (size_t i = 2; i < fds.size(); ++i) {
      if (fds[i].revents != 0) room &= Accept(fds[i].fd);
    }
    for (const auto& connection : sorter_->Take()) HandOver(connection);
    if (const absl::Time now = absl::Now();
        full_ && now - warned >= kWarnEvery) {
      full_ = false;
      warned = now;
      LogWarning(
          "refusing new connections: about ", first_refused_,
          " are open, the maximum that the run's limits and `ulimit -n` allow");
    }
    if (!room) poll(fds.data(), 1, kRetryMs);
  }
}

bool Listener::Accept(int listener) {
  constexpr int kAtOnce = 16;  // then those that have spoken are handed over
  for (int i = 0; i < kAtOnce; ++i) {
    const int fd =
        accept4(listener, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (fd < 0) {
      if (errno == ECONNABORTED || errno == EINTR) continue;
      if (errno == EAGAIN) return true;  // nobody waits any more
      full_ = true;
      return false;
    }
    if (fd >= first_refused_) {
      full_ = true;
      ReportRefusal(fd, "too many connections are open");
      close(fd);
      continue;
    }
    if (!AdmitsConnection(fd)) {
      ReportRefusal(fd, "it belongs to another user of this machine");
      close(fd);
      continue;
    }
    const int on = 1;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    // gRPC sets it where it dials or accepts itself. Its own keepalive does not
    // do: the time for an answer begins once a ping is written, and a client
    // that vanished in mid-download leaves no room for one.
    if (drops_stalled_) {
      setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &kKeepaliveTimeoutMs,
                 sizeof(kKeepaliveTimeoutMs));
    }
    sorter_->Add({.fd = fd, .listener = listener});
  }
  return true;
}

void Listener::ReportRefusal(int fd, const std::string& reason) const {
  if (on_refusal_) on_refusal_(PeerHostOf(fd), reason);
}

void Listener::HandOver(const ConnectionSorter::Connection& connection) {
  if (connection.ticket.empty()) {
    Acceptor::NewConnectionParameters parameters;
    parameters.listener_fd = connection.listener;
    parameters.fd = connection.fd;
    const bool enrols = connection.enrols && enrolment_ != nullptr;
    return (enrols ? enrolment_ : acceptor_)->HandleNewConnection(&parameters);
  }
  if (tickets_ != nullptr) {
    const int moved = CopyForDirectUse(connection.fd, first_refused_);
    if (moved >= 0) {
      if (!tickets_->Admit(connection.ticket, moved)) {
        ReportRefusal(
            connection.fd,
            "a direct connection for model transfers presented no valid "
            "ticket (one-time access token)");
      }
    } else if (!std::exchange(told_of_no_room_, true)) {
      LogInfo("`ulimit -n` is ", DescriptorLimit(),
              ", too low to give each client a direct connection for model "
              "transfers; some clients use gRPC instead, which is slower; to "
              "avoid this, raise the hard limit and restart");
    }
  }
  close(connection.fd);
}

}  // namespace parley
