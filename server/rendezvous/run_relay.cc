#include "server/rendezvous/run_relay.h"

#include <algorithm>
#include <utility>

#include "common/features/run_gossip.h"

namespace parley {
namespace {

constexpr size_t kRelayedEpochs = 3;

// The bytes that may wait for each peer.
size_t RelayBacklog(size_t peers) {
  return std::clamp<size_t>((256 << 20) / std::max<size_t>(peers, 1), 256 << 10,
                            16 << 20);
}

}  // namespace

RunRelay::RunRelay(const v1::RunConfig& config, uint64_t run_id,
                   absl::Time settles_at)
    : topology_(GossipTopologyOf(config)),
      seed_(config.seed()),
      run_id_(run_id),
      meets_at_first_(config.diagnostics().has_average_direction()),
      settles_at_(settles_at) {}

void RunRelay::Update(const v1::Membership& membership) {
  MutexLock lock(mu_);
  if (epochs_.empty() || epochs_.back().number != membership.epoch()) {
    if (epochs_.size() == kRelayedEpochs) epochs_.pop_front();
    epochs_.emplace_back().number = membership.epoch();
    epochs_.back().schedule =
        Schedule::Create(topology_, ScheduleKeyOf(seed_, membership))
            .value_or(nullptr);
  }
  for (const v1::Membership::Member& member : membership.member())
    epochs_.back().members[member.name()] = member;
  std::erase_if(ports_, [](const auto& port) { return port.second.expired(); });
}

void RunRelay::Close() {
  MutexLock lock(mu_);
  epochs_.clear();
  for (const auto& [name, weak] : std::exchange(ports_, {})) {
    if (const auto port = weak.lock())
      port->Close(absl::UnavailableError("the run is not running"));
  }
}

absl::Status RunRelay::Attach(const v1::RelayPing& ping,
                              const std::shared_ptr<RelayPort>& port,
                              absl::Time now) {
  MutexLock lock(mu_);
  bool is_member = false;
  for (const Epoch& epoch : epochs_) {
    if (const auto member = epoch.members.find(ping.name());
        member != epoch.members.end())
      is_member = member->second.incarnation() == ping.incarnation();
  }
  if (!is_member || ping.run_id() != run_id_)
    return absl::FailedPreconditionError(
        "the caller is not a peer of this run");
  const auto earlier = std::exchange(ports_[ping.name()], port).lock();
  if (earlier != nullptr && earlier != port)
    earlier->Close(absl::AbortedError("the peer has connected again"));
  if (ports_.size() >= epochs_.back().members.size())
    settles_at_ = absl::InfinitePast();
  if (ping.in_use()) in_use_until_ = now + absl::Seconds(5);
  v1::RelayFrame answer;
  answer.mutable_pong()->set_in_use(now < in_use_until_);
  answer.mutable_pong()->set_settled(now >= settles_at_);
  port->Send(answer, RelayBacklog(ports_.size()));
  return absl::OkStatus();
}

bool RunRelay::AreNeighbours(Epoch& epoch, const std::string& a,
                             const std::string& b) const {
  if (a == b || !epoch.members.contains(a) || !epoch.members.contains(b))
    return false;
  const auto [i, j] =
      std::minmax({epoch.members.at(a).index(), epoch.members.at(b).index()});
  // Exact averages follow the ring of all peers.
  if (j == i + 1 ||
      (i == 0 && (meets_at_first_ || j + 1 == std::ssize(epoch.members))))
    return true;
  if (epoch.schedule == nullptr || j >= epoch.schedule->peers()) return false;
  if (epoch.schedule->period() == 0) return true;  // Any pair can be drawn.
  const auto [entry, is_new] = epoch.neighbours.try_emplace(i);
  for (int64_t round = 0; is_new && round < epoch.schedule->period(); ++round) {
    const MixingRow row = epoch.schedule->Row(round, i);
    for (const PeerWeight& other : row.in) entry->second.insert(other.peer);
    for (const PeerWeight& other : row.out) entry->second.insert(other.peer);
  }
  return entry->second.contains(j);
}

void RunRelay::Forward(const std::string& sender, RelayPort& port,
                       v1::RelaySegment segment) {
  const std::string receiver = segment.peer();
  bool is_allowed = false;
  std::shared_ptr<RelayPort> target;
  size_t backlog = 0;
  {
    MutexLock lock(mu_);
    for (Epoch& epoch : epochs_)
      is_allowed = is_allowed || AreNeighbours(epoch, sender, receiver);
    if (is_allowed && ports_.contains(receiver))
      target = ports_.at(receiver).lock();
    backlog = RelayBacklog(ports_.size());
  }
  if (target != nullptr) {
    segment.set_peer(sender);
    v1::RelayFrame frame;
    *frame.add_segments() = std::move(segment);
    target->Send(frame, backlog);
  } else if (!is_allowed || segment.opens()) {
    // An open tunnel instead waits for the receiver to connect again.
    port.Send(ClosingFrame(receiver, segment.tunnel(),
                           is_allowed ? "that peer is not connected to it"
                                      : "the two peers are not neighbours"),
              backlog);
  }
}

}  // namespace parley
