// Chooses between a direct and a relayed link. See common/rpc/RELAY.md.
#ifndef PARLEY_CLIENT_RPC_PEER_ROUTER_H_
#define PARLEY_CLIENT_RPC_PEER_ROUTER_H_

#include <memory>
#include <string>

#include "absl/time/time.h"
#include "client/gossip/peer_link.h"
#include "client/rpc/peer_transport.h"
#include "client/rpc/peer_tunnels.h"
#include "common/base/mutex.h"

namespace parley {

// Dials one peer. Links must not outlive it. Thread-safe.
class PeerRouter {
 public:
  // Borrows `tunnels`. If that is null, `no_relay` says why.
  PeerRouter(const std::string& name, DialOptions options, PeerTunnels* tunnels,
             std::string no_relay);

  std::unique_ptr<PeerLink> Dial(const std::string& address,
                                 PeerLinkListener* listener);
  // Takes a link that the peer has dialled, and returns the one to use.
  std::unique_ptr<PeerLink> Accept(std::unique_ptr<PeerLink> link,
                                   bool tunnelled);

 private:
  // kBrief is a direct dial that soon gives way to the relay.
  enum Way { kDirect, kBrief, kTunnel };
  class Link;

  Way Choose();
  void OnSuccess(Way way);
  // Returns the error with the reasons of both ways.
  absl::Status OnFailure(Way way, const absl::Status& why);

  const std::string name_;
  PeerTunnels* const tunnels_;

  Mutex mu_;
  bool is_tunnelled_ GUARDED_BY(mu_) = false;       // The latest link was.
  bool direct_has_failed_ GUARDED_BY(mu_) = false;  // In the latest dial.
  absl::Time dials_since_ GUARDED_BY(mu_) = absl::InfiniteFuture();
  std::string direct_error_ GUARDED_BY(mu_) = "no direct connection";
  std::string relay_error_ GUARDED_BY(mu_);
  std::unique_ptr<GrpcPeerTransport> direct_, tunnelled_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_RPC_PEER_ROUTER_H_
