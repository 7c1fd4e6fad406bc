// The paths of a peer's tunnels: through the coordinator, or straight to the
// other peer once that is possible. See common/rpc/RELAY.md.
#ifndef PARLEY_CLIENT_RPC_RELAY_ROUTES_H_
#define PARLEY_CLIENT_RPC_RELAY_ROUTES_H_

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "absl/time/time.h"
#include "common/base/mutex.h"
#include "common/rpc/channel.h"
#include "common/rpc/live_calls.h"
#include "common/wire/relay_port.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Thread-safe.
class RelayRoutes {
 public:
  static constexpr absl::Duration kTick = absl::Milliseconds(250);
  static constexpr int kTicksPerSecond = 4;
  static constexpr size_t kMaxBacklog = 4 << 20;

  struct Options {
    DialOptions dial;
    std::function<std::string()> coordinator;  // Returns its current address.
    v1::RelayPing ping;
  };
  // `receive` gets each segment, with its sender in `peer`.
  RelayRoutes(Options options, std::function<void(v1::RelaySegment)> receive);
  ~RelayRoutes();

  void Update(const v1::Membership& membership);
  // Opens calls, and pings them. Call it every kTick, with the other ends of
  // the tunnels.
  void Tick(const std::set<std::string>& peers);
  // Handles a frame from the peer that has proved this name.
  absl::Status Receive(const std::string& peer,
                       const std::shared_ptr<RelayPort>& port,
                       v1::RelayFrame frame);

  // Returns the best path to the peer, or null.
  std::shared_ptr<RelayPort> PortTo(const std::string& peer);
  // Returns why the coordinator cannot relay, or OK.
  absl::Status status();
  bool CanDial(const std::string& peer);
  // Returns for how long the run has had relayed links, but no relay.
  absl::Duration outage();
  // Notes that a tunnel to the peer is open.
  void NoteTunnel(const std::string& peer);
  std::set<std::string> ever_relayed();

 private:
  // The times are in ticks.
  struct Path {
    std::string address;
    std::shared_ptr<RelayPort> dialled;
    std::weak_ptr<RelayPort> accepted;
    int64_t dialled_works_until = 0, accepted_works_until = 0;
    int64_t dial_at = 0;
    int64_t delay = kTicksPerSecond;
    bool is_relayed = false;  // As last logged.
  };

  std::shared_ptr<RelayPort> WorkingPort(const Path& path) const REQUIRES(mu_);
  void KeepOpen(const std::string& peer, Path& path) REQUIRES(mu_);
  void LogPath(const std::string& peer) REQUIRES(mu_);

  const Options options_;
  const std::function<void(v1::RelaySegment)> receive_;

  Mutex mu_;
  int64_t now_ GUARDED_BY(mu_) = 0;
  // The coordinator has the empty name.
  std::map<std::string, Path> paths_ GUARDED_BY(mu_) = {{"", {}}};
  std::shared_ptr<grpc::Channel> channel_ GUARDED_BY(mu_);  // See CallRelay.
  absl::Status failure_ GUARDED_BY(mu_) =
      absl::UnavailableError("the coordinator has not answered");
  bool uses_relay_ GUARDED_BY(mu_) = false;
  v1::RelayPong pong_ GUARDED_BY(mu_);
  int64_t waiting_ticks_ GUARDED_BY(mu_) = 0;
  int refusals_ GUARDED_BY(mu_) = 0;  // In ticks, by a coordinator that is up.
  std::chrono::steady_clock::time_point ticked_at_ GUARDED_BY(mu_);
  absl::Duration outage_ GUARDED_BY(mu_);
  std::set<std::string> ever_relayed_ GUARDED_BY(mu_);
  LiveCalls calls_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_RPC_RELAY_ROUTES_H_
