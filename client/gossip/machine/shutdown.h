// Decides when a peer that has no rounds left may exit.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_SHUTDOWN_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_SHUTDOWN_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/time/time.h"
#include "client/gossip/machine/average_ledger.h"
#include "client/gossip/machine/context.h"
#include "client/gossip/machine/departure.h"
#include "client/gossip/machine/edge_ledger.h"
#include "client/gossip/machine/neighbour_links.h"

namespace parley::gossip_parts {

// From Begin() on, the peer goes through three stages:
//
// 1. If the final average failed, it is retried for options.epoch_wait, in the
//    same epoch or in a new one without the dead peers. Begin() is called again
//    after each attempt.
// 2. The peer waits briefly for its doubts to be resolved, and then announces
//    that it leaves. If it is still in doubt about the final average, it
//    applies it, so that all peers have one model if any of them committed.
// 3. It stays until no neighbour can still need its decisions.
//
// There is no final average if a peer is gone and no new epoch follows, because
// the writer of epochs is gone too. Each peer then ends with its own model, and
// the run's result says so.
class Shutdown {
 public:
  // The pause before the final average is retried.
  static constexpr absl::Duration kRetryDelay = absl::Milliseconds(500);

  Shutdown(const Context* context, NeighbourLinks* links,
           const EdgeLedger* edges, AverageLedger* averages,
           const Departure* departure)
      : context_(*context),
        links_(*links),
        edges_(*edges),
        averages_(*averages),
        departure_(*departure) {}

  void Begin();
  // Returns whether this peer should have a final average, and has none.
  bool LacksAverage() const;
  // Returns whether the peer is in stage 1.
  bool IsRetrying() const;
  // Returns the round in which to retry now, or nullopt if it is too early or a
  // neighbour on the ring is missing.
  std::optional<int64_t> RetryRound();
  // Runs stages 2 and 3. Returns true if the peer may exit.
  bool Advance();
  absl::Time WakeAt() const;

  // Prolongs stage 1: the writer of epochs is alive, so a new one may follow.
  // It does so once for each epoch, because a waiting coordinator repeats it.
  void OnMembership(bool is_new);
  // Returns to stage 1, for an attempt in a new epoch.
  void Reopen();
  // Repeats the announcement, if it was made, over a new link.
  void OnLinkUp(int peer);

 private:
  absl::Time RetryDeadline() const;
  absl::Time DoubtDeadline() const;
  // Returns from when the neighbour needs nothing more from this peer.
  absl::Time ReleasedAt(const Neighbour& n) const;
  std::string Reason() const;

  const Context& context_;
  NeighbourLinks& links_;
  const EdgeLedger& edges_;
  AverageLedger& averages_;
  const Departure& departure_;
  absl::Time began_at_;
  absl::Time retrying_since_ = absl::InfinitePast();
  bool announced_ = false;
  bool is_prolonged_ = false;
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_SHUTDOWN_H_
