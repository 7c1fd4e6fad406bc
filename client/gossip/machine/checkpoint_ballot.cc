#include "client/gossip/machine/checkpoint_ballot.h"

#include <algorithm>
#include <bit>
#include <string>
#include <utility>

#include "common/wire/peer_checkpoint.h"

namespace parley::gossip_parts {
namespace {

constexpr int64_t kMaxSlack = 1 << 16;
// If a peer fails to save for longer, the others no longer keep their old
// checkpoints for it, since a crash of all would cost ever more rounds.
constexpr absl::Duration kLongestFailure = absl::Minutes(10);

int CountVoters(const v1::PeerBallot& ballot) {
  int count = 0;
  for (const char byte : ballot.voters()) {
    count += std::popcount(static_cast<unsigned char>(byte));
  }
  return count;
}

}  // namespace

CheckpointBallot::CheckpointBallot(const Context* context,
                                   NeighbourLinks* links)
    : context_(*context), links_(*links) {
  const v1::PeerSettings& settings = context_.options.settings;
  active_ = context_.options.saves && (!settings.has_checkpoint_every() ||
                                       settings.checkpoint_every() > 0);
  Open({});
}

void CheckpointBallot::OnRoundEnded(bool savable) {
  // A longer run must not take the final average for a round of training.
  if (context_.rounds.IsFinal()) return;
  ended_ = context_.round();
  ++measured_rounds_;
  const bool last = ended_ == context_.rounds.training_rounds();
  if (!savable || (ended_ != ballot_.round() && !last)) return;
  saving_ = ended_;
  if (context_.options.saves) {
    context_.Emit(gossip_effect::Save{ended_});
  } else {
    saved_ = ended_;
  }
}

void CheckpointBallot::OnSaved(const gossip_event::Saved& saved) {
  saved_ = saved.round;
  if (!saved.failed) {
    failing_since_ = absl::InfiniteFuture();
    return pace_.OnSaved(saved);
  }
  failing_since_ = std::min(failing_since_, context_.now);
  if (context_.now <= failing_since_ + kLongestFailure &&
      saving_ == saved.round)
    saving_ = 0;
}

void CheckpointBallot::OnBallot(const v1::PeerBallot& received) {
  if (received.voters().size() != ballot_.voters().size() ||
      !IsPeerCounter(received.number()) || !IsPeerCounter(received.round()) ||
      !IsPeerCounter(received.next()) || !IsPeerCounter(received.stable()) ||
      static_cast<unsigned char>(received.voters().back()) >>
          ((context_.epoch.peers() - 1) % 8 + 1)) {
    return;
  }
  active_ = true;
  // Two peers that close a ballot without all votes may open different ones.
  const auto order = std::pair(received.number(), received.round()) <=>
                     std::pair(ballot_.number(), ballot_.round());
  if (order < 0) return;
  if (order > 0) {
    Open(received);
    changed_ = true;
    return;
  }
  const int voters = CountVoters(ballot_);
  for (size_t i = 0; i < received.voters().size(); ++i) {
    char& byte = (*ballot_.mutable_voters())[i];
    byte = static_cast<char>(byte | received.voters()[i]);
  }
  ballot_.set_missed(ballot_.missed() || received.missed());
  ballot_.set_next(std::max(ballot_.next(), received.next()));
  changed_ |= CountVoters(ballot_) != voters;
}

void CheckpointBallot::OnLinkUp(int peer) {
  if (active_ && !links_.Get(peer).optional) links_.Send(peer, Message());
}

void CheckpointBallot::HoldCut() {
  if (std::exchange(may_hold_, false))
    held_until_ = context_.now + context_.absence_timeout();
}

void CheckpointBallot::OnNewEpoch(bool peers_left) {
  // A lost exchange has started the hold, but the peer has been gone since.
  may_hold_ |= peers_left && std::exchange(may_extend_hold_, false);
  if (peers_left) HoldCut();
  Open({});
}

void CheckpointBallot::Open(v1::PeerBallot ballot) {
  const bool succeeded = ballot.stable() > ballot_.stable();
  if (succeeded) {
    may_hold_ = may_extend_hold_ = true;
    slack_ /= 2;
  } else if (ballot.number() > 1) {
    slack_ = std::min(2 * slack_ + 1, kMaxSlack);
  }
  ballot_ = std::move(ballot);
  ballot_.mutable_voters()->resize((context_.epoch.peers() + 7) / 8);
  voted_at_ = absl::InfiniteFuture();
  changed_ = false;
  if (ballot_.number() > 1 && context_.options.saves) {
    // The checkpoint of the last round stays, although no ballot names it.
    context_.Emit(gossip_effect::Prune{
        ballot_.stable(),
        std::min(ballot_.round(), context_.rounds.training_rounds())});
  }
}

void CheckpointBallot::Advance(int minimum) {
  if (!active_ || context_.rounds.IsFinal()) return;
  measured_since_ = std::min(measured_since_, context_.now);
  MaybeVote();
  const int voters = CountVoters(ballot_);
  if (voters >= context_.epoch.peers() ||
      (voters >= minimum &&
       context_.now >= voted_at_ + context_.absence_timeout())) {
    v1::PeerBallot next;
    next.set_number(ballot_.number() + 1);
    next.set_round(ballot_.next());
    next.set_stable(ballot_.missed() ? ballot_.stable() : ballot_.round());
    Open(std::move(next));
    changed_ = true;
    MaybeVote();
  }
  if (std::exchange(changed_, false)) links_.dialer().Broadcast(Message());
}

void CheckpointBallot::MaybeVote() {
  if (voted_at_ != absl::InfiniteFuture() || context_.now < held_until_) return;
  const int64_t round = ballot_.round();
  // Even the first ballot needs a round, by which to judge their duration.
  if (ended_ < std::max<int64_t>(round, 1)) return;
  const bool missed = round > 0 && saving_ != round;
  if (round > 0 && !missed && saved_ != round) return;
  const int self = context_.epoch.self();
  char& byte = (*ballot_.mutable_voters())[self / 8];
  byte = static_cast<char>(byte | 1 << self % 8);
  ballot_.set_missed(ballot_.missed() || missed);
  ballot_.set_next(std::max(ballot_.next(), Propose()));
  voted_at_ = context_.now;
  changed_ = true;
}

int64_t CheckpointBallot::Propose() {
  const int64_t earliest = std::max(context_.round(), ended_ + 1) + slack_ +
                           context_.options.checkpoint_notice;
  const absl::Duration measured =
      context_.now - std::exchange(measured_since_, context_.now);
  const int64_t rounds = std::exchange(measured_rounds_, 0);
  if (const int64_t every = context_.options.settings.checkpoint_every();
      every > 0) {
    return (earliest + every - 1) / every * every;
  }
  // A pause shortens only the next interval.
  const double in_interval =
      static_cast<double>(rounds) *
      absl::FDivDuration(pace_.interval(),
                         std::max(measured, absl::Microseconds(100)));
  return std::max(earliest,
                  ended_ + static_cast<int64_t>(std::min(in_interval, 1e9)));
}

absl::Time CheckpointBallot::WakeAt() const {
  for (const absl::Time at :
       {held_until_, voted_at_ + context_.absence_timeout()}) {
    if (active_ && at > context_.now) return at;
  }
  return absl::InfiniteFuture();
}

v1::PeerMessage CheckpointBallot::Message() const {
  v1::PeerMessage message;
  *message.mutable_ballot() = ballot_;
  return message;
}

}  // namespace parley::gossip_parts
