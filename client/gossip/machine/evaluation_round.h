// Computes the peers' exact average after a round, only to evaluate it.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_EVALUATION_ROUND_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_EVALUATION_ROUND_H_

#include <cstdint>
#include <optional>

#include "absl/time/time.h"
#include "client/gossip/machine/context.h"
#include "client/gossip/machine/neighbour_links.h"
#include "client/gossip/machine/ring_all_reduce.h"
#include "client/gossip/machine/staging_buffer.h"

namespace parley::gossip_parts {

// The sum passes along the ring. No model depends on it, so there is nothing to
// commit: a peer that meets an obstacle cancels, and its neighbours pass that
// on. The round then has no evaluation of the average.
class EvaluationRound {
 public:
  EvaluationRound(const Context* context, NeighbourLinks* links,
                  StagingBuffer* staging)
      : context_(*context), links_(*links), staging_(*staging) {}

  // Starts after the current round has been mixed. Prepared follows.
  void Begin();
  // Moves what can move. Once the sum is complete or cancelled, emits
  // EndEvaluation and returns true. Call it only after Prepared.
  bool Advance();
  absl::Time Deadline() const;

  // Returns false if the staged segment is no longer wanted.
  bool OnPayload(int peer);
  void OnActivity(int peer);
  void OnDecision(const v1::PeerDecision& decision);
  void OnLinkLost(int peer);

 private:
  bool IsObstructed() const;

  const Context& context_;
  NeighbourLinks& links_;
  StagingBuffer& staging_;
  std::optional<RingAllReduce> ring_;  // Set while it runs.
  int64_t cancelled_ = 0;              // The latest such round.
  absl::Time last_activity_;
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_EVALUATION_ROUND_H_
