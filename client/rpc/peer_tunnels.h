// Carries TCP connections between peers through tunnels. gRPC runs its TLS only
// over sockets, so both ends of a tunnel are on the loopback interface.
#ifndef PARLEY_CLIENT_RPC_PEER_TUNNELS_H_
#define PARLEY_CLIENT_RPC_PEER_TUNNELS_H_

#include <poll.h>

#include <map>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "client/rpc/relay_routes.h"
#include "common/base/mutex.h"
#include "common/rpc/relay/tunnel.h"

namespace parley {

// Thread-safe. It has a thread of its own.
class PeerTunnels {
 public:
  // Other peers' tunnels lead to `local_port`. If that is 0, they are refused.
  PeerTunnels(RelayRoutes::Options options, int local_port);
  // Waits briefly for the last bytes to be delivered.
  ~PeerTunnels();

  RelayRoutes& routes() { return *routes_; }

  // Returns a local address whose first connection leads to the peer.
  absl::StatusOr<std::string> Open(const std::string& peer);
  // Returns why the latest tunnel to the peer was refused, or "".
  std::string RefusalOf(const std::string& peer);
  // It grows while a tunnel to the peer carries a payload.
  uint64_t ProgressWith(const std::string& peer);

 private:
  using Key = std::pair<std::string, uint64_t>;  // The peer and the tunnel.
  struct End {
    explicit End(int socket) : fd(socket) {}
    End(const End&) = delete;
    ~End();

    int fd;
    bool listens = false;   // The local caller has not connected yet.
    bool answered = false;  // The other end knows the tunnel.
    bool hung_up = false;   // The socket has no more bytes.
    absl::Duration silence;
    Tunnel tunnel;
  };

  void Receive(v1::RelaySegment segment);
  // Returns why it refuses the tunnel, or "".
  std::string Accept(const Key& key) REQUIRES(mu_);
  void Close(const Key& key, const std::string& why) REQUIRES(mu_);
  void Loop();
  void Tick() REQUIRES(mu_);
  // Moves at most one segment out. Returns what to wait for, and lowers
  // `timeout_ms` if there is more to do.
  pollfd Pump(const Key& key, End& end, int& timeout_ms) REQUIRES(mu_);

  const int local_port_;
  const int wake_;  // An eventfd.

  Mutex mu_;
  std::map<Key, End> ends_ GUARDED_BY(mu_);
  std::map<std::string, std::string> refusals_ GUARDED_BY(mu_);
  std::vector<char> buffer_ GUARDED_BY(mu_);
  int64_t ticks_ GUARDED_BY(mu_) = 0;
  int64_t last_tick_ GUARDED_BY(mu_) = -1;  // Set by the destructor.
  bool has_stopped_ GUARDED_BY(mu_) = false;
  absl::Duration outage_ GUARDED_BY(mu_);

  const std::unique_ptr<RelayRoutes> routes_;
  std::thread thread_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_RPC_PEER_TUNNELS_H_
