#include "client/program/peer_endpoint.h"

#include <map>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/rpc/peer_service.h"
#include "client/rpc/peer_transport.h"
#include "common/base/status_macros.h"
#include "common/rpc/address.h"
#include "common/topology/topology.h"

namespace parley {
namespace {

// Connections beside the peers' own: health checks, and peers that dial again.
constexpr int kSpareConnections = 1000;

class GrpcPeerEndpoint final : public PeerEndpoint {
 public:
  static constexpr size_t kMostEntries = 4 * kMostPeers;

  GrpcPeerEndpoint(std::string listen, std::string address, DialOptions dial)
      : listen_(std::move(listen)),
        address_(std::move(address)),
        dial_(std::move(dial)) {}

  absl::StatusOr<std::string> Listen(const std::string& server,
                                     PeerAcceptor* acceptor) override {
    std::string listen = listen_;
    if (listen.empty()) {
      PARLEY_ASSIGN_OR_RETURN(const std::string host, LocalHostTowards(server));
      listen = absl::StrCat(host, ":0");
    }
    PARLEY_ASSIGN_OR_RETURN(
        server_, PeerServer::Start({.address = listen,
                                    .security = dial_.security,
                                    .lookahead_bytes = dial_.lookahead_bytes,
                                    .max_connections = kSpareConnections},
                                   acceptor));
    const HostAndPort own = SplitAddress(listen),
                      told = address_.empty() ? own : SplitAddress(address_);
    std::string host = absl::StrContains(told.host, ':')
                           ? absl::StrCat("[", told.host, "]")
                           : told.host;
    if (told.host.empty() || told.host == "0.0.0.0" || told.host == "::") {
      PARLEY_ASSIGN_OR_RETURN(host, LocalHostTowards(server));
    }
    return absl::StrCat(
        host, ":",
        told.port == "0" ? absl::StrCat(server_->port()) : told.port);
  }

  void StopListening() override { server_.reset(); }

  void Update(const v1::Membership& membership) override {
    MutexLock lock(mu_);
    // Of earlier epochs, as far as they were never dialled.
    if (entries_.size() > kMostEntries) {
      std::erase_if(entries_, [](const auto& entry) {
        return entry.second.transport == nullptr;
      });
    }
    for (const v1::Membership::Member& member : membership.member()) {
      entries_[member.name()].address = member.address();
    }
  }

  std::string AddressOf(const std::string& name) override {
    MutexLock lock(mu_);
    return entries_[name].address;
  }

  std::unique_ptr<PeerLink> Dial(const std::string& name,
                                 PeerLinkListener* listener) override {
    PeerTransport* transport;
    std::string address;
    {
      MutexLock lock(mu_);
      Entry& entry = entries_[name];
      if (entry.transport == nullptr) {
        DialOptions dial = dial_;
        dial.expected_name = name;
        entry.transport = std::make_unique<GrpcPeerTransport>(std::move(dial));
      }
      transport = entry.transport.get();
      address = entry.address;
    }
    return transport->Dial(address, listener);
  }

 private:
  struct Entry {
    std::string address;
    std::unique_ptr<PeerTransport> transport;  // expects the name
  };
  const std::string listen_;
  const std::string address_;
  const DialOptions dial_;
  std::unique_ptr<PeerServer> server_;
  Mutex mu_;
  std::map<std::string, Entry> entries_ GUARDED_BY(mu_);
};

}  // namespace

std::unique_ptr<PeerEndpoint> MakeGrpcPeerEndpoint(std::string listen,
                                                   std::string address,
                                                   DialOptions dial) {
  return std::make_unique<GrpcPeerEndpoint>(
      std::move(listen), std::move(address), std::move(dial));
}

}  // namespace parley
