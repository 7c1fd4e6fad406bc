#include "client/program/peer_endpoint.h"

#include <map>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/rpc/peer_router.h"
#include "client/rpc/peer_service.h"
#include "common/base/status_macros.h"
#include "common/rpc/address.h"
#include "common/rpc/proxy.h"
#include "common/topology/topology.h"

namespace parley {
namespace {

// Connections beside the peers' own: health checks, and peers that dial again.
constexpr int kSpareConnections = 1000;

class GrpcPeerEndpoint final : public PeerEndpoint {
 public:
  static constexpr size_t kMostEntries = 4 * kMostPeers;

  GrpcPeerEndpoint(std::string listen, std::string address, DialOptions dial,
                   bool direct_only, std::function<std::string()> coordinator)
      : listen_(std::move(listen)),
        address_(std::move(address)),
        dial_(std::move(dial)),
        direct_only_(direct_only),
        coordinator_(std::move(coordinator)) {}
  ~GrpcPeerEndpoint() override { StopListening(); }

  absl::StatusOr<std::string> Listen(const std::string& server,
                                     PeerAcceptor* acceptor) override {
    acceptor_ = acceptor;
    // Perhaps only the proxy can resolve the coordinator's name.
    const std::optional<HttpProxy> proxy = ProxyFor(server);
    const std::string next_hop = proxy ? JoinAddress(proxy->address) : server;
    std::string listen = listen_;
    if (listen.empty()) {
      PARLEY_ASSIGN_OR_RETURN(const std::string host,
                              LocalHostTowards(next_hop));
      listen = absl::StrCat(host, ":0");
    }
    PARLEY_ASSIGN_OR_RETURN(
        server_,
        PeerServer::Start(
            {.address = ListenAddressFor(listen),
             .security = dial_.security,
             .lookahead_bytes = dial_.lookahead_bytes,
             .max_connections = kSpareConnections},
            &direct_entrance_, PeerStream::kHelloTimeout, dial_.pinned_keys,
            [this](const auto& context) { return HandlerFor(context); }));
    const HostAndPort own = SplitAddress(listen),
                      told = address_.empty() ? own : SplitAddress(address_);
    std::string host = absl::StrContains(told.host, ':')
                           ? absl::StrCat("[", told.host, "]")
                           : told.host;
    if (told.host.empty() || told.host == "0.0.0.0" || told.host == "::") {
      PARLEY_ASSIGN_OR_RETURN(host, LocalHostTowards(next_hop));
    }
    return absl::StrCat(
        host, ":",
        told.port == "0" ? absl::StrCat(server_->port()) : told.port);
  }

  void StopListening() override {
    tunnel_server_.reset();
    server_.reset();
  }

  absl::Status AttachToRelay(const v1::Registered& run,
                             const v1::Membership::Member& self) override {
    MutexLock lock(mu_);
    if (tunnels_ != nullptr || !coordinator_) return absl::OkStatus();
    no_relay_ = dial_.security.tls.empty() ? "it requires certificates"
                : run.config().gossip().direct_only()
                    ? "the run has gossip.direct_only"
                    : "";
    if (!no_relay_.empty()) return absl::OkStatus();
    // Such a site still has to know if the others wait for the coordinator.
    if (direct_only_) {
      no_relay_ = "this site's file has gossip.direct_only";
    } else {
      PARLEY_ASSIGN_OR_RETURN(
          tunnel_server_,
          PeerServer::Start({.security = dial_.security,
                             .lookahead_bytes = Tunnel::kWindowBytes,
                             .max_connections = kSpareConnections,
                             .direct = false,
                             .keepalive = false},
                            &tunnel_entrance_, PeerStream::kHelloTimeout,
                            dial_.pinned_keys));
    }
    RelayRoutes::Options options = {dial_, coordinator_, {}};
    options.ping.set_run(run.config().name());
    options.ping.set_run_id(run.run_id());
    options.ping.set_name(self.name());
    options.ping.set_incarnation(self.incarnation());
    tunnels_ = std::make_unique<PeerTunnels>(
        std::move(options), direct_only_ ? 0 : tunnel_server_->port());
    return absl::OkStatus();
  }

  absl::Duration RelayOutage() override {
    MutexLock lock(mu_);
    return tunnels_ ? tunnels_->routes().outage() : absl::ZeroDuration();
  }

  std::set<std::string> EverRelayed() override {
    MutexLock lock(mu_);
    return tunnels_ ? tunnels_->routes().ever_relayed()
                    : std::set<std::string>();
  }

  void Update(const v1::Membership& membership) override {
    MutexLock lock(mu_);
    if (tunnels_ != nullptr) tunnels_->routes().Update(membership);
    // Of earlier epochs, as far as they were never dialled.
    if (entries_.size() > kMostEntries) {
      std::erase_if(entries_, [](const auto& entry) {
        return entry.second.router == nullptr;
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
    const std::string address = AddressOf(name);
    return RouterOf(name, /*adds=*/true)->Dial(address, listener);
  }

 private:
  struct Entry {
    std::string address;
    std::unique_ptr<PeerRouter> router;
  };

  // Shows the routers how the other peers arrive.
  class Entrance final : public PeerAcceptor {
   public:
    Entrance(GrpcPeerEndpoint* endpoint, bool tunnelled)
        : endpoint_(endpoint), tunnelled_(tunnelled) {}
    PeerLinkListener* Accept(PeerOrigin origin,
                             std::unique_ptr<PeerLink> link) override {
      if (PeerRouter* const router =
              endpoint_->RouterOf(origin.certificate_name, /*adds=*/false))
        link = router->Accept(std::move(link), tunnelled_);
      return endpoint_->acceptor_->Accept(std::move(origin), std::move(link));
    }

   private:
    GrpcPeerEndpoint* const endpoint_;
    const bool tunnelled_;
  };

  PeerRouter* RouterOf(const std::string& name, bool adds) {
    MutexLock lock(mu_);
    if (!adds && !entries_.contains(name)) return nullptr;
    std::unique_ptr<PeerRouter>& router = entries_[name].router;
    if (router == nullptr)
      router = std::make_unique<PeerRouter>(
          name, dial_, direct_only_ ? nullptr : tunnels_.get(), no_relay_);
    return router.get();
  }

  RelayHandler HandlerFor(const grpc::ServerContextBase& context) {
    const std::string name = CertificateOf(context).name;
    MutexLock lock(mu_);
    if (tunnels_ != nullptr && !name.empty())
      return std::bind_front(&RelayRoutes::Receive, &tunnels_->routes(), name);
    return [](const auto&...) {
      return absl::NotFoundError("this peer has no tunnels");
    };
  }

  const std::string listen_;
  const std::string address_;
  const DialOptions dial_;
  const bool direct_only_;
  const std::function<std::string()> coordinator_;
  PeerAcceptor* acceptor_ = nullptr;
  Entrance direct_entrance_{this, false}, tunnel_entrance_{this, true};
  std::unique_ptr<PeerServer> server_, tunnel_server_;
  Mutex mu_;
  std::string no_relay_ GUARDED_BY(mu_);
  std::unique_ptr<PeerTunnels> tunnels_ GUARDED_BY(mu_);
  std::map<std::string, Entry> entries_ GUARDED_BY(mu_);
};

}  // namespace

std::unique_ptr<PeerEndpoint> MakeGrpcPeerEndpoint(
    std::string listen, std::string address, DialOptions dial,
    const v1::Site& site, std::function<std::string()> coordinator) {
  dial.pinned_keys = PinnedKeysOf(site);
  return std::make_unique<GrpcPeerEndpoint>(
      std::move(listen), std::move(address), std::move(dial),
      site.gossip().direct_only(), std::move(coordinator));
}

PinnedKeys PinnedKeysOf(const v1::Site& site) {
  PinnedKeys keys;
  for (const v1::PinnedSite& pin : site.secure_sum().sites())
    keys[absl::AsciiStrToLower(pin.key())] = pin.name();
  return keys;
}

}  // namespace parley
