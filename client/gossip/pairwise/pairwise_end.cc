#include "client/gossip/pairwise/pairwise_end.h"

#include <algorithm>
#include <bit>

#include "absl/algorithm/container.h"

namespace parley::pairwise_parts {

PairwiseEnd::PairwiseEnd(const Context* context, PairwiseLinks* links)
    : context_(*context), links_(*links) {
  ballot_.mutable_ballot()->mutable_voters()->resize((context_.peers() + 7) /
                                                     8);
}

void PairwiseEnd::Begin(absl::Duration duration) {
  late_at_ =
      context_.now + kPatience * (duration + context_.options.edge_timeout);
}

void PairwiseEnd::OnLinkUp(int peer) {
  if (context_.options.final_average && late_at_ != absl::InfiniteFuture())
    links_.Send(peer, ballot_);
}

void PairwiseEnd::OnBallot(const v1::PeerBallot& ballot) {
  if (ballot.voters().size() == ballot_.ballot().voters().size())
    AddVotes(ballot.voters());
}

void PairwiseEnd::AddVotes(const std::string& voters) {
  std::string& known = *ballot_.mutable_ballot()->mutable_voters();
  bool is_news = false;
  int count = 0;
  for (size_t i = 0; i < known.size(); ++i) {
    is_news |= (voters[i] & ~known[i]) != 0;
    known[i] = static_cast<char>(known[i] | voters[i]);
    count += std::popcount(static_cast<unsigned char>(known[i]));
  }
  has_all_votes_ |= count == context_.peers();
  if (is_news) links_.dialer().Broadcast(ballot_);
}

void PairwiseEnd::OnMembership(const GossipMembership& membership) {
  // The coordinator is alive, so the missing peer or a new epoch may follow.
  gives_up_at_ = absl::InfiniteFuture();
  if (membership.epoch > context_.options.hello.epoch() &&
      membership.first_round > context_.options.rounds) {
    last_members_ = membership.names;
  }
}

bool PairwiseEnd::HasDoubts() const {
  return absl::c_any_of(links_.all(), [this](const auto& entry) {
    const auto& [peer, n] = entry;
    if (!n.doubt) return false;
    // A peer that is gone for good settles nothing any more.
    return !last_members_ ||
           absl::c_linear_search(*last_members_, context_.options.names[peer]);
  });
}

PairwiseEnd::Outcome PairwiseEnd::Advance() {
  const bool averages = context_.options.final_average;
  bool all_done = true, any_gone = false;
  for (const auto& [peer, n] : links_.all()) {
    const bool is_gone = links_.IsGone(n, 2);
    any_gone |= is_gone;
    // A connected neighbour has been told what was decided.
    all_done &= is_gone || (n.up && n.done && !n.doubt);
  }
  if (averages && all_done && !any_gone) {
    std::string vote(ballot_.ballot().voters().size(), '\0');
    vote[context_.self() / 8] = static_cast<char>(1 << context_.self() % 8);
    AddVotes(vote);
  }
  if (averages && (has_all_votes_ || (last_members_ && MayLeave())))
    return Outcome::kAverage;
  const bool has_nothing_to_await = all_done && (any_gone || !averages);
  if (!has_nothing_to_await && !IsLate()) {
    gives_up_at_ = absl::InfiniteFuture();
    return Outcome::kWait;
  }
  gives_up_at_ =
      std::min(gives_up_at_, context_.now + context_.options.epoch_wait);
  if (averages && context_.now < gives_up_at_) return Outcome::kWait;
  if (!all_done) {
    context_.Warn(
        "completed all rounds, but timed out waiting for the neighbours to "
        "complete theirs; exiting");
  }
  return Outcome::kExit;
}

absl::Time PairwiseEnd::WakeAt() const {
  absl::Time next = absl::InfiniteFuture();
  const auto consider = [&](absl::Time at) {
    if (at > context_.now) next = std::min(next, at);
  };
  consider(late_at_);
  consider(gives_up_at_);
  for (const auto& [peer, n] : links_.all()) {
    if (!n.up) consider(n.since + 2 * context_.options.edge_timeout);
  }
  return next;
}

}  // namespace parley::pairwise_parts
