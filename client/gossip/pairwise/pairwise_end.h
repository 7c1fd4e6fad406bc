// Finds out when all peers have made their steps.
#ifndef PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_END_H_
#define PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_END_H_

#include <optional>
#include <string>
#include <vector>

#include "client/gossip/pairwise/pairwise_links.h"

namespace parley::pairwise_parts {

// A peer that is done keeps answering. It votes once its neighbours are done
// too and nothing is in doubt, and all peers pass the votes on. When all have
// voted, nobody needs an exchange any more, and GossipMachine ends the run as
// it does for the other algorithms. If a peer is gone, the coordinator's epoch
// without it takes the place of its vote.
class PairwiseEnd {
 public:
  // A peer that is done waits for at most this many times the sum of an edge
  // timeout and the time that its own steps took.
  static constexpr int kPatience = 20;

  enum class Outcome { kWait, kAverage, kExit };

  PairwiseEnd(const Context* context, PairwiseLinks* links);

  // This peer has made its steps, which took `duration`.
  void Begin(absl::Duration duration);
  // Call it after Begin, whenever no exchange is under way.
  Outcome Advance();
  // The same for a peer that was asked to leave.
  bool MayLeave() const { return !HasDoubts() || IsLate(); }
  absl::Time WakeAt() const;

  void OnLinkUp(int peer);
  void OnBallot(const v1::PeerBallot& ballot);
  void OnMembership(const GossipMembership& membership);
  // Some peer has begun the final average, so it has had all votes.
  void OnAverageBegun() { has_all_votes_ = true; }
  bool has_all_votes() const { return has_all_votes_; }

 private:
  bool HasDoubts() const;
  bool IsLate() const { return context_.now >= late_at_; }
  void AddVotes(const std::string& voters);

  const Context& context_;
  PairwiseLinks& links_;
  v1::PeerMessage ballot_;
  bool has_all_votes_ = false;
  absl::Time late_at_ = absl::InfiniteFuture();  // It is set by Begin.
  absl::Time gives_up_at_ = absl::InfiniteFuture();
  // The peers of the epoch that only averages, once there is one.
  std::optional<std::vector<std::string>> last_members_;
};

}  // namespace parley::pairwise_parts

#endif  // PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_END_H_
