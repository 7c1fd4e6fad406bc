#include "client/rpc/relay_routes.h"

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/rpc/relay/relay_calls.h"

namespace parley {

RelayRoutes::RelayRoutes(Options options,
                         std::function<void(v1::RelaySegment)> receive)
    : options_(std::move(options)), receive_(std::move(receive)) {}

RelayRoutes::~RelayRoutes() {
  MutexLock lock(mu_);
  for (auto& [peer, path] : paths_) {
    if (const auto port = std::exchange(path.dialled, nullptr))
      port->Close(absl::CancelledError());
  }
}

void RelayRoutes::Update(const v1::Membership& membership) {
  MutexLock lock(mu_);
  for (const v1::Membership::Member& member : membership.member())
    paths_[member.name()].address = member.address();
}

std::shared_ptr<RelayPort> RelayRoutes::WorkingPort(const Path& path) const {
  for (const auto& port :
       {now_ < path.dialled_works_until ? path.dialled : nullptr,
        now_ < path.accepted_works_until ? path.accepted.lock() : nullptr}) {
    if (port != nullptr && port->status().ok()) return port;
  }
  return nullptr;
}

void RelayRoutes::KeepOpen(const std::string& peer, Path& path) {
  const bool is_open = path.dialled != nullptr && path.dialled->status().ok();
  if (is_open ? now_ % kTicksPerSecond != 0 : now_ < path.dial_at) return;
  if (!is_open) {
    if (peer.empty() && path.dialled != nullptr)
      failure_ = path.dialled->status();
    // A coordinator is expected back at any moment, unless it has refused.
    const bool backs_off = !peer.empty() || absl::IsPermissionDenied(failure_);
    path.delay = backs_off ? std::min(2 * path.delay, absl::Minutes(1) / kTick)
                           : kTicksPerSecond;
    path.dial_at = now_ + path.delay;
    path.dialled_works_until = 0;
    DialOptions dial = options_.dial;
    dial.max_message_bytes = kMaxMessageBytes;
    if (!peer.empty()) dial.expected_name = peer;
    // The session reports any fault in the certificates.
    const auto channel = Dial(path.address, dial);
    if (!channel.ok()) return;
    path.dialled =
        CallRelay(*channel, path.address, dial,
                  std::bind_front(&RelayRoutes::Receive, this, peer), &calls_);
    if (peer.empty()) channel_ = *channel;
  }
  v1::RelayFrame frame;
  *frame.mutable_ping() = options_.ping;
  frame.mutable_ping()->set_in_use(uses_relay_);
  path.dialled->Send(frame, kMaxBacklog);
}

void RelayRoutes::LogPath(const std::string& peer) {
  Path& path = paths_[peer];
  const bool is_relayed = WorkingPort(path) == nullptr;
  uses_relay_ = uses_relay_ || is_relayed;
  if (is_relayed == std::exchange(path.is_relayed, is_relayed)) return;
  ever_relayed_.insert(peer);
  LogInfo("the link to ", Printable(peer),
          is_relayed ? " is relayed by the coordinator, and depends on it"
                     : " is direct now");
}

void RelayRoutes::Tick(const std::set<std::string>& peers) {
  const std::string address = options_.coordinator();
  MutexLock lock(mu_);
  ++now_;
  uses_relay_ = false;
  for (const std::string& peer : peers) {
    LogPath(peer);
    KeepOpen(peer, paths_[peer]);
  }
  Path& hub = paths_[""];
  const bool is_down = WorkingPort(hub) == nullptr;
  // The session has turned to a standby.
  if (is_down && std::exchange(hub.address, address) != address &&
      hub.dialled != nullptr)
    hub.dialled->Close(absl::CancelledError());
  KeepOpen("", hub);

  constexpr int kMaxRefusals = 30 * kTicksPerSecond;
  const bool refuses = absl::IsPermissionDenied(failure_) ||
                       absl::IsNotFound(failure_) ||
                       absl::IsFailedPrecondition(failure_);
  refusals_ = is_down && refuses ? refusals_ + 1 : 0;
  if (refusals_ == kMaxRefusals && waiting_ticks_ > 0)
    LogWarning("the coordinator no longer relays: ", failure_.message());
  const bool waits = (uses_relay_ || pong_.in_use()) &&
                     refusals_ < kMaxRefusals && (is_down || !pong_.settled());
  waiting_ticks_ = waits ? waiting_ticks_ + 1 : 0;
  const auto before =
      std::exchange(ticked_at_, std::chrono::steady_clock::now());
  if (waits && now_ > 1) outage_ += absl::FromChrono(ticked_at_ - before);
  if (waiting_ticks_ == absl::Seconds(3) / kTick)
    LogWarning(
        "the run has relayed links, so it waits until the coordinator is back");
}

absl::Status RelayRoutes::Receive(const std::string& peer,
                                  const std::shared_ptr<RelayPort>& port,
                                  v1::RelayFrame frame) {
  {
    MutexLock lock(mu_);
    const auto known = paths_.find(peer);
    if (known == paths_.end())
      return absl::NotFoundError("the caller is not a peer of this run");
    Path& path = known->second;
    if (frame.has_ping() && frame.ping().run_id() == options_.ping.run_id()) {
      path.accepted = port;
      v1::RelayFrame answer;
      answer.mutable_pong();
      port->Send(answer, kMaxBacklog);
    }
    if (port != path.dialled && port != path.accepted.lock())
      return absl::NotFoundError("this peer is in another run");
    (port == path.dialled ? path.dialled_works_until
                          : path.accepted_works_until) =
        now_ + absl::Seconds(3) / kTick;
    if (peer.empty() && frame.has_pong()) {
      failure_ = absl::UnavailableError("the coordinator does not answer");
      pong_.set_settled(frame.pong().settled());
      if (pong_.settled()) pong_.set_in_use(frame.pong().in_use());
    }
    for (v1::RelaySegment& segment : *frame.mutable_segments()) {
      if (!peer.empty()) segment.set_peer(peer);
      // A new member repeats its segment until the peer list has arrived here.
      if (!paths_.contains(segment.peer())) segment.clear_peer();
    }
  }
  for (v1::RelaySegment& segment : *frame.mutable_segments()) {
    if (!segment.peer().empty()) receive_(std::move(segment));
  }
  return absl::OkStatus();
}

std::shared_ptr<RelayPort> RelayRoutes::PortTo(const std::string& peer) {
  MutexLock lock(mu_);
  const auto direct = WorkingPort(paths_[peer]);
  return direct != nullptr ? direct : paths_[""].dialled;
}

absl::Status RelayRoutes::status() {
  MutexLock lock(mu_);
  if (WorkingPort(paths_[""]) != nullptr) return absl::OkStatus();
  return failure_;
}

bool RelayRoutes::CanDial(const std::string& peer) {
  MutexLock lock(mu_);
  return now_ < paths_[peer].dialled_works_until;
}

absl::Duration RelayRoutes::outage() {
  MutexLock lock(mu_);
  return outage_;
}

void RelayRoutes::NoteTunnel(const std::string& peer) {
  MutexLock lock(mu_);
  LogPath(peer);
}

std::set<std::string> RelayRoutes::ever_relayed() {
  MutexLock lock(mu_);
  return ever_relayed_;
}

}  // namespace parley
