// The network of a peer that a coordinator introduces to the others.
#ifndef PARLEY_CLIENT_PROGRAM_PEER_ENDPOINT_H_
#define PARLEY_CLIENT_PROGRAM_PEER_ENDPOINT_H_

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/gossip/peer_link.h"
#include "common/base/mutex.h"
#include "common/rpc/channel.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/site.pb.h"

namespace parley {

// Dials peers by their names, wherever they are at present. Thread-safe.
class PeerEndpoint : public PeerTransport {
 public:
  // As PeerHost::Listen. `acceptor` must outlive the listening.
  virtual absl::StatusOr<std::string> Listen(const std::string& server,
                                             PeerAcceptor* acceptor) = 0;
  virtual void StopListening() = 0;
  virtual void Update(const v1::Membership& membership) = 0;
  virtual std::string AddressOf(const std::string& name) = 0;

  // Connects to the coordinator's relay, unless it has done so. Call it after
  // Listen, and before Update and Dial.
  virtual absl::Status AttachToRelay(const v1::Registered& /*run*/,
                                     const v1::Membership::Member& /*self*/) {
    return absl::OkStatus();
  }
  // These two are as in RelayRoutes.
  virtual absl::Duration RelayOutage() { return absl::ZeroDuration(); }
  virtual std::set<std::string> EverRelayed() { return {}; }
};

// Returns the endpoint over gRPC. The arguments are as in
// RendezvousPeerOptions.
std::unique_ptr<PeerEndpoint> MakeGrpcPeerEndpoint(
    std::string listen, std::string address, DialOptions dial,
    const v1::Site& site, std::function<std::string()> coordinator);

PinnedKeys PinnedKeysOf(const v1::Site& site);

// Passes links on to the current driver, so that one port can serve several in
// turn. Thread-safe.
class PeerGate final : public PeerAcceptor {
 public:
  void Open(PeerAcceptor* to) {
    MutexLock lock(mu_);
    to_ = to;
  }
  PeerLinkListener* Accept(PeerOrigin origin,
                           std::unique_ptr<PeerLink> link) override {
    MutexLock lock(mu_);  // a node that ends is not called any more
    // Whoever is turned away dials again.
    return to_ == nullptr ? nullptr
                          : to_->Accept(std::move(origin), std::move(link));
  }

 private:
  Mutex mu_;
  PeerAcceptor* to_ GUARDED_BY(mu_) = nullptr;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_PEER_ENDPOINT_H_
