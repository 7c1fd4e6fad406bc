#include "client/gossip/machine/start_barrier.h"

namespace parley::gossip_parts {

void StartBarrier::OnHello(const v1::PeerHello& hello) {
  restarted_ |= !context_.options.joins && hello.round() > 0 &&
                hello.met() != 0 &&
                hello.met() != context_.epoch.hello().incarnation();
}

// A peer that nobody has met yet may be started at any time. But a peer that is
// late, or finds that others have begun, waits neither for dead peers nor for a
// run that is over.
absl::Time StartBarrier::Deadline() const {
  const absl::Duration absence = context_.absence_timeout();
  absl::Duration wait = context_.options.start_wait;
  if (IsLate()) wait = std::min(wait, absence);
  return links_.dialer().BeginsBy(
      std::min(started_at_ + wait, others_began_ + absence), absence);
}

bool StartBarrier::Pass() {
  const absl::Time deadline = Deadline();
  if (context_.now < deadline) return false;
  if (deadline == absl::InfinitePast() && !IsLate()) {
    grace_until_ = started_at_ + context_.options.start_wait;
  }
  return true;
}

void StartBarrier::Update() {
  if (others_began_ != absl::InfiniteFuture()) return;
  if (links_.saw_second_round() ||
      (InGracePeriod() && context_.now >= GraceEnd())) {
    others_began_ = context_.now;
  }
}

absl::Time StartBarrier::GraceEnd() const {
  absl::Time end = grace_until_;
  for (const auto& [peer, n] : links_.all()) {
    if (n.optional) continue;
    if (n.left) return absl::InfinitePast();
    if (n.up || n.refused) continue;
    end = std::min(end, n.since + context_.absence_timeout());
  }
  return end;
}

}  // namespace parley::gossip_parts
