// This client's peer in a gossip run that a coordinator brings together: over
// gRPC, with a port of its own.
#ifndef PARLEY_CLIENT_PROGRAM_RENDEZVOUS_PEER_H_
#define PARLEY_CLIENT_PROGRAM_RENDEZVOUS_PEER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "client/program/peer_endpoint.h"
#include "client/session/peer_host.h"
#include "common/base/clock.h"
#include "common/base/executor.h"
#include "common/rpc/channel.h"
#include "parley/v1/site.pb.h"

namespace parley {

struct RendezvousPeerOptions {
  // HOST:PORT to listen at; empty: a free port of the address by which the
  // coordinator is reached.
  std::string listen;
  // What other peers are to dial, where that is another one (NAT, containers);
  // port 0: the one it listens at.
  std::string address;
  DialOptions dial;  // of other peers, and how they have to dial this one
  // Where the average of all peers goes. If it is empty, that is a file in
  // `state`, if any, unless `no_results` is set. It may be the same for
  // several peers. One that ends without the average keeps its own model beside
  // it (common/files/peer_models.h); where it is empty, in `state`, or where
  // the program was started if that is, too: nobody else has that model.
  std::string save_model;
  std::string state;  // It also holds the checkpoints.
  bool no_results = false;
  // As PeerWatcherOptions.
  int64_t max_model_bytes = 0;
  v1::Site site;
  Clock* clock = nullptr;  // borrowed
  // Counts the peers that are at work; may be null. Borrowed.
  std::atomic<int>* at_work = nullptr;
  // If these are null, the peer uses gRPC and its own threads. The executors
  // are borrowed, and as in GossipDriverSeams.
  std::function<std::unique_ptr<PeerEndpoint>()> make_endpoint = nullptr;
  Executor* control = nullptr;
  Executor* work = nullptr;
  // Returns the coordinator's current address. If it is null, no link is
  // relayed.
  std::function<std::string()> coordinator = nullptr;
};

// Where TLS is used, a peer has to prove the name that the membership says.
std::unique_ptr<PeerHost> MakeRendezvousPeer(RendezvousPeerOptions options);

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_RENDEZVOUS_PEER_H_
