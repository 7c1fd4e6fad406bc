// Keeps a peer that exchanges in pairs from running ahead of its neighbours.
#ifndef PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_PACE_H_
#define PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_PACE_H_

#include <cstdint>

#include "absl/time/time.h"
#include "client/gossip/pairwise/pairwise_links.h"

namespace parley::pairwise_parts {

// All peers make the same number of steps. If the fast ones made theirs first,
// the slow ones would then pull the model to their own rows. With weights by
// rows, a peer therefore waits while a neighbour is more than kMaxLead steps
// behind. The run ends no later for that, because its slowest peer never waits.
// With equal weights, the class does nothing.
class PairwisePace {
 public:
  static constexpr int64_t kMaxLead = 2;

  // Borrows both.
  PairwisePace(const Context* context, PairwiseLinks* links);

  // Tells the neighbours the peer's step if it is new, and otherwise often
  // enough for them to tell a slow peer from one that is suspended.
  void Announce();
  // Returns whether the peer must not begin its step yet.
  bool IsAhead() const;
  absl::Time WakeAt() const { return repeat_at_; }

 private:
  const Context& context_;
  PairwiseLinks& links_;
  const bool is_enabled_;
  int64_t announced_ = 0;
  absl::Time repeat_at_ = absl::InfiniteFuture();
};

}  // namespace parley::pairwise_parts

#endif  // PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_PACE_H_
