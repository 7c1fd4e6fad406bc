// Connects the clients of a local run to their coordinator and to each other.
#ifndef PARLEY_TOOLS_CLI_LOCAL_LOCAL_NETWORK_H_
#define PARLEY_TOOLS_CLI_LOCAL_LOCAL_NETWORK_H_

#include <memory>
#include <string>

#include "client/program/peer_endpoint.h"
#include "client/session/coordinator_transport.h"
#include "common/base/clock.h"
#include "server/program/local_clients.h"
#include "tools/sim/in_process_peers.h"

namespace parley {

// These are the simulator's links, in real time and without latency. They take
// no locks, because the coordinator and all clients share one control thread.
// The network must outlive the coordinator, which holds ends of its links.
class LocalNetwork final : private Clock {
 public:
  LocalNetwork(LocalClients::Host host, int clients);

  std::unique_ptr<CoordinatorTransport> MakeTransport(const std::string& name);
  std::unique_ptr<PeerEndpoint> MakeEndpoint(int client);
  // Returns when all that was sent has arrived. Not for the control thread.
  void Flush();

 private:
  class Endpoint;

  // The links' clock stands still, so each of their timers is due at once.
  absl::Time Now() override { return absl::UnixEpoch(); }
  TimerId RunAt(absl::Time when, Closure f) override;
  void Cancel(TimerId /*id*/) override {}

  const LocalClients::Host host_;
  PeerNetwork peers_;
};

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_LOCAL_LOCAL_NETWORK_H_
