// A client's gossip peer in virtual time.
#ifndef PARLEY_TESTS_RULES_VIRTUAL_PEER_H_
#define PARLEY_TESTS_RULES_VIRTUAL_PEER_H_

#include <cstdint>
#include <map>
#include <memory>

#include "client/program/rendezvous_peer.h"
#include "common/base/executor.h"
#include "tests/faults/virtual_process.h"
#include "tools/sim/in_process_peers.h"

namespace parley::rules {

// Runs the RendezvousPeer of one client process on that process's clock and
// executors, at one index of a PeerNetwork.
class VirtualPeer final : private Executor {
 public:
  // Borrows `process` and `network`.
  VirtualPeer(VirtualProcess* process, PeerNetwork* network, int index)
      : process_(*process), network_(*network), index_(index) {}

  // Fills in the seams of `options`. The result must not outlive this object.
  std::unique_ptr<PeerHost> MakeHost(RendezvousPeerOptions options);

  int index() const { return index_; }

 private:
  class Endpoint;

  // The peer's control executor.
  void Post(Closure f) override;
  int threads() const override { return 1; }
  void Run(uint64_t number);

  VirtualProcess& process_;
  PeerNetwork& network_;
  const int index_;
  uint64_t posted_ = 0;
  std::map<uint64_t, Closure> pending_;  // By the order of posting.
};

}  // namespace parley::rules

#endif  // PARLEY_TESTS_RULES_VIRTUAL_PEER_H_
