#include "client/gossip/machine/shutdown.h"

#include <algorithm>
#include <utility>

namespace parley::gossip_parts {

void Shutdown::Begin() {
  began_at_ = context_.now;
  if (retrying_since_ == absl::InfinitePast()) retrying_since_ = context_.now;
}

bool Shutdown::LacksAverage() const {
  return context_.options.final_average && !averages_.HasFinalAverage() &&
         !departure_.completed();
}

bool Shutdown::IsRetrying() const {
  return !announced_ && LacksAverage() && context_.now < RetryDeadline();
}

// Each attempt is a round of its own, so a peer that is behind joins the
// attempt of its neighbours.
std::optional<int64_t> Shutdown::RetryRound() {
  constexpr int64_t kMaxAttemptsBehind = 1000;
  if (context_.now < began_at_ + kRetryDelay) return std::nullopt;
  int64_t round = context_.round();
  for (const int peer :
       {context_.epoch.successor(), context_.epoch.predecessor()}) {
    const Neighbour& n = links_.Get(peer);
    if (!n.up || n.left) return std::nullopt;
    // A failed attempt closes the link, and then only the hello has the round.
    round = std::max(round, n.round);
    if (n.ready &&
        (n.ready->use() == v1::AVERAGE || n.ready->use() == v1::ALL_TO_ALL)) {
      round = std::max(round, n.ready->round());
    }
  }
  return std::min(round, context_.round() + kMaxAttemptsBehind);
}

bool Shutdown::Advance() {
  if (!announced_) {
    // The peers that can resolve a doubt stay only until the announcement.
    const bool in_doubt = averages_.doubt().has_value() ||
                          (edges_.HasDoubts() && !averages_.HasFinalAverage());
    if (in_doubt && context_.now < DoubtDeadline()) return false;
    if (LacksAverage()) averages_.CommitFinalDoubt();
    announced_ = true;
    links_.dialer().TellLeaving(Reason(), !departure_.completed());
  }
  for (const auto& [peer, n] : links_.all()) {
    if (context_.now < ReleasedAt(n)) return false;
  }
  return true;
}

absl::Time Shutdown::WakeAt() const {
  absl::Time at = absl::InfiniteFuture();
  const auto consider = [&](absl::Time due) {
    if (context_.now < due) at = std::min(at, due);
  };
  for (const auto& [peer, n] : links_.all()) consider(ReleasedAt(n));
  if (!announced_) {
    consider(began_at_ + kRetryDelay);
    consider(RetryDeadline());
    consider(DoubtDeadline());
  }
  return at;
}

void Shutdown::OnMembership(bool is_new) {
  if (retrying_since_ == absl::InfinitePast()) return;
  if (is_new || !is_prolonged_) retrying_since_ = context_.now;
  is_prolonged_ = !is_new;
}

void Shutdown::Reopen() {
  announced_ = false;
  retrying_since_ = context_.now;
}

void Shutdown::OnLinkUp(int peer) {
  if (!announced_) return;
  v1::PeerMessage message;
  message.mutable_leave()->set_reason(Reason());
  message.mutable_leave()->set_completed(!departure_.completed());
  links_.Send(peer, std::move(message));
}

absl::Time Shutdown::RetryDeadline() const {
  return retrying_since_ + context_.options.epoch_wait;
}

absl::Time Shutdown::DoubtDeadline() const {
  return began_at_ + 2 * context_.options.edge_timeout;
}

absl::Time Shutdown::ReleasedAt(const Neighbour& n) const {
  // A neighbour that has left has sent its decisions before that.
  if (n.left || n.refused || n.optional) return absl::InfinitePast();
  const absl::Duration timeout = context_.options.edge_timeout;
  if (departure_.completed()) {
    // A connected neighbour continues the run, and has all decisions by now.
    return n.up ? absl::InfinitePast() : n.since + timeout;
  }
  if (n.up) return absl::InfiniteFuture();
  return n.since + std::max(timeout, context_.options.epoch_wait);
}

std::string Shutdown::Reason() const {
  return departure_.completed() ? departure_.reason() : "completed all rounds";
}

}  // namespace parley::gossip_parts
