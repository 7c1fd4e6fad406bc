#include "client/rpc/peer_router.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/printable.h"

namespace parley {

class PeerRouter::Link final : public PeerLink, public PeerLinkListener {
 public:
  Link(PeerRouter* router, Way way, PeerLinkListener* listener)
      : router_(router), way_(way), listener_(listener) {}
  ~Link() override { inner_.reset(); }  // It may be calling this listener.

  void Wrap(std::unique_ptr<PeerLink> inner) { inner_ = std::move(inner); }

  void Send(const v1::PeerMessage& message) override { inner_->Send(message); }
  void SendPayload(const v1::PeerMessage& begin,
                   std::shared_ptr<ChunkSource> source) override {
    inner_->SendPayload(begin, std::move(source));
  }
  void ReceivePayload(std::shared_ptr<PayloadSink> sink) override {
    inner_->ReceivePayload(std::move(sink));
  }
  // On a slow path, a tunnel's buffers take longer to drain than a timeout.
  uint64_t chunks() const override {
    return inner_->chunks() +
           (way_ == kTunnel ? router_->tunnels_->ProgressWith(router_->name_)
                            : 0);
  }

  void OnMessage(v1::PeerMessage message) override {
    if (!std::exchange(answered_, true)) router_->OnSuccess(way_);
    listener_->OnMessage(std::move(message));
  }
  void OnPayload(const absl::StatusOr<uint64_t>& bytes) override {
    listener_->OnPayload(bytes);
  }
  void OnClosed(const absl::Status& status) override {
    listener_->OnClosed(answered_ ? status : router_->OnFailure(way_, status));
  }

 private:
  PeerRouter* const router_;
  const Way way_;
  PeerLinkListener* const listener_;
  bool answered_ = false;
  std::unique_ptr<PeerLink> inner_;
};

PeerRouter::PeerRouter(const std::string& name, DialOptions options,
                       PeerTunnels* tunnels, std::string no_relay)
    : name_(name), tunnels_(tunnels), relay_error_(std::move(no_relay)) {
  options.expected_name = name;
  direct_ = std::make_unique<GrpcPeerTransport>(options);
  // A tunnel outlasts an outage of the coordinator, and so must its connection.
  options.keepalive = options.direct = false;
  options.lookahead_bytes = Tunnel::kWindowBytes;
  tunnelled_ = std::make_unique<GrpcPeerTransport>(options);
}

PeerRouter::Way PeerRouter::Choose() {
  if (tunnels_ == nullptr || tunnels_->routes().CanDial(name_)) return kDirect;
  const absl::Status relay = tunnels_->routes().status();
  const absl::Time now = absl::Now();
  MutexLock lock(mu_);
  const bool is_first = dials_since_ == absl::InfiniteFuture();
  if (is_first) dials_since_ = now;
  if (!relay.ok() && !is_first) relay_error_ = std::string(relay.message());
  // By then, the other peer has tried to dial this one too.
  if (relay.ok() &&
      (is_tunnelled_ ||
       (direct_has_failed_ && now > dials_since_ + absl::Seconds(2)))) {
    is_tunnelled_ = direct_has_failed_ = false;
    return kTunnel;
  }
  return is_first ? kBrief : kDirect;
}

void PeerRouter::OnSuccess(Way way) {
  MutexLock lock(mu_);
  is_tunnelled_ = way == kTunnel;
  direct_has_failed_ = false;
  dials_since_ = absl::InfiniteFuture();
}

absl::Status PeerRouter::OnFailure(Way way, const absl::Status& why) {
  const std::string refusal = way == kTunnel ? tunnels_->RefusalOf(name_) : "";
  MutexLock lock(mu_);
  direct_has_failed_ = way != kTunnel;
  (way == kTunnel ? relay_error_ : direct_error_) =
      refusal.empty() ? Printable(why.message(), 200) : refusal;
  if (relay_error_.empty()) return why;
  return {why.code(),
          absl::StrCat(direct_error_, "; no relay: ", relay_error_)};
}

std::unique_ptr<PeerLink> PeerRouter::Dial(const std::string& address,
                                           PeerLinkListener* listener) {
  Way way = Choose();
  const absl::StatusOr<std::string> target =
      way == kTunnel ? tunnels_->Open(name_) : address;
  if (!target.ok())
    OnFailure(std::exchange(way, kDirect), target.status()).IgnoreError();
  auto link = std::make_unique<Link>(this, way, listener);
  link->Wrap(way == kTunnel  ? tunnelled_->Dial(*target, link.get())
             : way == kBrief ? direct_->Dial(address, link.get(),
                                             /*connect_timeout_ms=*/3000)
                             : direct_->Dial(address, link.get()));
  return link;
}

std::unique_ptr<PeerLink> PeerRouter::Accept(std::unique_ptr<PeerLink> link,
                                             bool tunnelled) {
  OnSuccess(tunnelled ? kTunnel : kDirect);
  if (!tunnelled || tunnels_ == nullptr) return link;
  auto outer = std::make_unique<Link>(this, kTunnel, nullptr);
  outer->Wrap(std::move(link));
  return outer;
}

}  // namespace parley
