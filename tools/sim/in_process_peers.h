// Peers in one process and in virtual time: what the simulator and the fault
// tests run gossip over.
#ifndef PARLEY_TOOLS_SIM_IN_PROCESS_PEERS_H_
#define PARLEY_TOOLS_SIM_IN_PROCESS_PEERS_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "client/gossip/peer_link.h"
#include "tools/sim/world.h"

namespace parley {

// What goes wrong between two peers; by default nothing. Asked in virtual time,
// so a seeded plan fails the same way in every run.
class PeerFaults {
 public:
  virtual ~PeerFaults() = default;
  // Of each message, before all else: what comes in its place.
  virtual void Change(int /*from*/, int /*to*/, v1::PeerMessage* /*message*/) {}
  // Before each message: true loses it and breaks the link.
  virtual bool BreaksAt(int /*from*/, int /*to*/,
                        const v1::PeerMessage& /*message*/) {
    return false;
  }
  // At the start of each payload: the link breaks after so many chunks.
  virtual std::optional<int64_t> BreaksPayloadAfter(
      int /*from*/, int /*to*/, const v1::PeerBegin& /*begin*/) {
    return std::nullopt;
  }
};

class PeerPipe;

// Of the link between two peers, both ways.
using LinkLatency = std::function<absl::Duration(int a, int b)>;

// All calls come on the world's control executor. Messages take a link's
// latency, and wait for earlier payloads in their direction. A peer's address
// is its index.
class PeerNetwork {
 public:
  struct Options {
    Clock* world = nullptr;  // Its timers must run on the control executor.
    int peers = 0;
    LinkLatency latency = nullptr;  // null: 100 µs
    PeerFaults* faults = nullptr;   // may be null
    double bits_per_second = 0;     // Of each peer, each way; 0 means no limit.
  };
  explicit PeerNetwork(Options options);
  ~PeerNetwork();

  // The transport of a peer, which takes links by `acceptor`; null: none, from
  // now on.
  PeerTransport* TransportOf(int peer);
  void Listen(int peer, PeerAcceptor* acceptor);

  // While a peer is cut off all its links are broken and none can be dialled.
  void CutOff(int peer, bool cut);

 private:
  friend class PeerPipe;
  class Transport;

  // Queues a payload at both peers, and returns when it has passed both.
  absl::Time Reserve(int from, int to, uint64_t bytes);

  const Options options_;
  std::vector<absl::Time> sends_until_, receives_until_;  // By peer.
  std::vector<std::unique_ptr<Transport>> transports_;
  std::vector<PeerAcceptor*> acceptors_;  // by peer; null: does not listen
  std::vector<bool> cut_;
  // By peer, the open pipes that it dialled or took.
  std::vector<std::vector<std::weak_ptr<PeerPipe>>> pipes_;
};

}  // namespace parley

#endif  // PARLEY_TOOLS_SIM_IN_PROCESS_PEERS_H_
