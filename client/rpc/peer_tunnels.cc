#include "client/rpc/peer_tunnels.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <random>
#include <set>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

constexpr int kMaxTunnelsPerPeer = 16;
// With a longer queue, one tunnel's payload would delay the others' messages.
constexpr size_t kTunnelBacklog = 512 << 10;
constexpr absl::Duration kMaxTunnelSilence = absl::Minutes(2);

// Connects to the loopback port. If that is 0, listens at a free one, and sets
// it.
absl::StatusOr<int> LoopbackSocket(int& port) {
  sockaddr_in place = {};
  place.sin_family = AF_INET;
  place.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  place.sin_port = htons(static_cast<uint16_t>(port));
  auto* const address = reinterpret_cast<sockaddr*>(&place);
  socklen_t size = sizeof(place);
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  const int on = 1;
  if (fd >= 0 &&
      setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) == 0 &&
      (port > 0 ? connect(fd, address, size) == 0 || errno == EINPROGRESS
                : bind(fd, address, size) == 0 && listen(fd, 1) == 0 &&
                      getsockname(fd, address, &size) == 0)) {
    port = ntohs(place.sin_port);
    return fd;
  }
  absl::Status error =
      absl::ErrnoToStatus(errno, "cannot open a loopback socket");
  if (fd >= 0) close(fd);
  return error;
}

}  // namespace

PeerTunnels::End::~End() { close(fd); }

PeerTunnels::PeerTunnels(RelayRoutes::Options options, int local_port)
    : local_port_(local_port),
      wake_(eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)),
      buffer_(Tunnel::kSegmentBytes),
      routes_(std::make_unique<RelayRoutes>(
          std::move(options), std::bind_front(&PeerTunnels::Receive, this))),
      thread_([this] { Loop(); }) {}

PeerTunnels::~PeerTunnels() {
  {
    MutexLock lock(mu_);
    last_tick_ = ticks_ + absl::Seconds(2) / RelayRoutes::kTick;
  }
  eventfd_write(wake_, 1);
  thread_.join();
  close(wake_);
}

absl::StatusOr<std::string> PeerTunnels::Open(const std::string& peer) {
  int port = 0;
  PARLEY_ASSIGN_OR_RETURN(const int fd, LoopbackSocket(port));
  std::random_device random;
  const Key key = {peer, std::uniform_int_distribution<uint64_t>()(random)};
  MutexLock lock(mu_);
  ends_.try_emplace(key, fd).first->second.listens = true;
  refusals_.erase(peer);
  eventfd_write(wake_, 1);
  return absl::StrCat("127.0.0.1:", port);
}

std::string PeerTunnels::RefusalOf(const std::string& peer) {
  MutexLock lock(mu_);
  return refusals_[peer];
}

uint64_t PeerTunnels::ProgressWith(const std::string& peer) {
  MutexLock lock(mu_);
  uint64_t segments = 0;
  for (const auto& [key, end] : ends_) {
    if (key.first == peer)
      segments += end.tunnel.progress() / Tunnel::kSegmentBytes;
  }
  return segments;
}

std::string PeerTunnels::Accept(const Key& key) {
  int port = local_port_;
  if (port == 0) return "that site's file has gossip.direct_only";
  if (std::distance(ends_.lower_bound({key.first, 0}),
                    ends_.upper_bound({key.first, UINT64_MAX})) >=
      kMaxTunnelsPerPeer)
    return "too many tunnels are open";
  const absl::StatusOr<int> fd = LoopbackSocket(port);
  if (fd.ok()) ends_.try_emplace(key, *fd);
  return std::string(fd.status().message());
}

void PeerTunnels::Close(const Key& key, const std::string& why) {
  if (const auto port = routes_->PortTo(key.first))
    port->Send(ClosingFrame(key.first, key.second, why),
               RelayRoutes::kMaxBacklog);
  ends_.erase(key);
}

void PeerTunnels::Receive(v1::RelaySegment segment) {
  const Key key = {segment.peer(), segment.tunnel()};
  MutexLock lock(mu_);
  if (has_stopped_) return;
  eventfd_write(wake_, 1);
  if (!segment.closed().empty()) {
    const auto closed = ends_.extract(key);
    if (closed && !closed.mapped().answered)
      refusals_[key.first] = Printable(segment.closed());
    return;
  }
  if (!ends_.contains(key)) {
    const std::string refusal =
        segment.opens() ? Accept(key) : "the tunnel is unknown";
    if (!refusal.empty()) return Close(key, refusal);
  }
  End& end = ends_.at(key);
  if (!std::exchange(end.answered, true)) routes_->NoteTunnel(key.first);
  end.silence = absl::ZeroDuration();
  const absl::Status status = end.tunnel.Receive(std::move(segment));
  if (!status.ok()) Close(key, std::string(status.message()));
}

void PeerTunnels::Tick() {
  ++ticks_;
  std::set<std::string> peers;
  const absl::Duration before = std::exchange(outage_, routes_->outage());
  for (auto& [key, end] : ends_) {
    if (end.answered && !end.hung_up) peers.insert(key.first);
    if (ticks_ % RelayRoutes::kTicksPerSecond == 0) end.tunnel.Probe();
    if (outage_ == before) end.silence += RelayRoutes::kTick;
  }
  routes_->Tick(peers);
}

pollfd PeerTunnels::Pump(const Key& key, End& end, int& timeout_ms) {
  if (end.listens) {
    const int fd =
        accept4(end.fd, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
    end.hung_up = fd < 0 && errno != EAGAIN;
    if (fd < 0) return {end.fd, POLLIN, 0};
    close(std::exchange(end.fd, fd));
    end.listens = false;
  }
  Tunnel& tunnel = end.tunnel;
  while (!tunnel.Peek().empty()) {
    const absl::string_view bytes = tunnel.Peek();
    const ssize_t sent = send(end.fd, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent < 0 && errno == EAGAIN) break;
    // If the socket is closed, its last bytes must still be delivered.
    tunnel.Consume(sent < 0 ? bytes.size() : static_cast<size_t>(sent));
  }

  const auto port = routes_->PortTo(key.first);
  const bool is_open = port != nullptr && port->status().ok();
  const bool has_room = is_open && port->backlog() < kTunnelBacklog;
  const auto reads = [&] {
    return has_room && !end.hung_up && tunnel.CanWrite();
  };
  if (reads()) {
    const ssize_t count = recv(end.fd, buffer_.data(), buffer_.size(), 0);
    if (count > 0) tunnel.Write(std::string(buffer_.data(), count));
    end.hung_up = count == 0 || (count < 0 && errno != EAGAIN);
  }
  if (auto segment = is_open ? tunnel.Next(has_room) : std::nullopt) {
    segment->set_peer(key.first);
    segment->set_tunnel(key.second);
    segment->set_opens(!end.answered);
    v1::RelayFrame frame;
    *frame.add_segments() = *std::move(segment);
    port->Send(frame, RelayRoutes::kMaxBacklog);
  }
  if (has_room && tunnel.has_unsent()) timeout_ms = 0;
  if (is_open && !has_room) timeout_ms = std::min(timeout_ms, 2);
  const int events =
      (reads() ? POLLIN : 0) | (tunnel.Peek().empty() ? 0 : POLLOUT);
  return {events == 0 ? -1 : end.fd, static_cast<int16_t>(events), 0};
}

void PeerTunnels::Loop() {
  using Steady = std::chrono::steady_clock;
  Steady::time_point tick_at;
  std::minstd_rand random;
  while (true) {
    std::vector<pollfd> sockets = {{wake_, POLLIN, 0}};
    int timeout_ms = 0;
    {
      MutexLock lock(mu_);
      const auto now = Steady::now();
      if (now >= tick_at) {
        tick_at = now + absl::ToChronoMilliseconds(RelayRoutes::kTick);
        Tick();
      }
      timeout_ms = static_cast<int>(
          std::chrono::ceil<std::chrono::milliseconds>(tick_at - now).count());
      // The tunnels take turns at any room that a shared path has.
      std::vector<Key> keys;
      keys.reserve(ends_.size());
      for (const auto& [key, end] : ends_) keys.push_back(key);
      std::ranges::shuffle(keys, random);
      for (const Key& key : keys) {
        End& end = ends_.at(key);
        sockets.push_back(Pump(key, end, timeout_ms));
        if (((end.hung_up || last_tick_ >= 0) && end.tunnel.is_delivered()) ||
            end.silence > kMaxTunnelSilence) {
          sockets.pop_back();
          Close(key, "the peer has hung up");
        }
      }
      has_stopped_ =
          last_tick_ >= 0 &&
          (ends_.empty() || ticks_ >= last_tick_ || !routes_->status().ok());
      if (has_stopped_) return;
    }
    poll(sockets.data(), sockets.size(), timeout_ms);
    eventfd_t ignored = 0;
    eventfd_read(wake_, &ignored);
  }
}

}  // namespace parley
