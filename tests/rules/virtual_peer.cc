#include "tests/rules/virtual_peer.h"

#include <map>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"

namespace parley::rules {

// The host of an address is the index in the network.
class VirtualPeer::Endpoint final : public PeerEndpoint {
 public:
  explicit Endpoint(VirtualPeer* peer) : peer_(*peer) {}

  absl::StatusOr<std::string> Listen(const std::string&,
                                     PeerAcceptor* acceptor) override {
    peer_.network_.Listen(peer_.index_, acceptor);
    return absl::StrCat(peer_.index_, ":1");
  }

  // The host's destructor has just posted to its driver, and is about to wait
  // for that on the world's only thread.
  void StopListening() override {
    peer_.network_.Listen(peer_.index_, nullptr);
    while (!peer_.pending_.empty()) peer_.Run(peer_.pending_.begin()->first);
  }

  void Update(const v1::Membership& membership) override {
    for (const v1::Membership::Member& member : membership.member()) {
      addresses_[member.name()] = member.address();
    }
  }

  std::string AddressOf(const std::string& name) override {
    return addresses_[name];
  }

  std::unique_ptr<PeerLink> Dial(const std::string& name,
                                 PeerLinkListener* listener) override {
    const std::string& address = addresses_.at(name);
    return peer_.network_.TransportOf(peer_.index_)
        ->Dial(address.substr(0, address.find(':')), listener);
  }

 private:
  VirtualPeer& peer_;
  std::map<std::string, std::string> addresses_;
};

std::unique_ptr<PeerHost> VirtualPeer::MakeHost(RendezvousPeerOptions options) {
  options.make_endpoint = [this] { return std::make_unique<Endpoint>(this); };
  options.clock = &process_;
  options.control = this;
  options.work = process_.work();
  return MakeRendezvousPeer(std::move(options));
}

void VirtualPeer::Post(Closure f) {
  pending_[++posted_] = std::move(f);
  process_.control()->Post([this, number = posted_] { Run(number); });
}

void VirtualPeer::Run(uint64_t number) {
  auto entry = pending_.extract(number);
  if (!entry.empty()) std::move(entry.mapped())();
}

}  // namespace parley::rules
