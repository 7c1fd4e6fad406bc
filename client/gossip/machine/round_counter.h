// The round that a peer is in, and the rounds that its run has.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_ROUND_COUNTER_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_ROUND_COUNTER_H_

#include <algorithm>
#include <cstdint>

#include "client/gossip/gossip_parts.h"

namespace parley::gossip_parts {

// Rounds count from 1 and never go back. The training rounds are followed by
// the final average, each attempt at which is a round of its own.
class RoundCounter {
 public:
  explicit RoundCounter(const GossipMachineOptions* options)
      : options_(*options) {}

  int64_t current() const { return current_; }
  int64_t training_rounds() const { return training_rounds_; }
  // Returns the last round, if the final average needs no second attempt.
  int64_t last() const {
    return training_rounds_ + (options_.final_average ? 1 : 0);
  }
  bool IsFinal() const { return current_ > training_rounds_; }
  // Returns whether the current round averages all peers exactly.
  bool IsAverage() const {
    return IsFinal() || (options_.average_every > 0 &&
                         current_ % options_.average_every == 0);
  }
  // Returns whether this peer missed the round before the current one.
  bool HasSkipped() const { return current_ > completed_ + 1; }

  void CompleteRound() { completed_ = current_++; }
  // Skips ahead to `round`, but not beyond last().
  void CatchUp(int64_t round) { SkipTo(std::min(round, last())); }
  void SkipTo(int64_t round) { current_ = std::max(current_, round); }
  // Shortens the training to end after `round`.
  void EndAfter(int64_t round) {
    training_rounds_ = std::min(training_rounds_, round);
  }

 private:
  const GossipMachineOptions& options_;
  int64_t training_rounds_ = options_.rounds;
  int64_t current_ = options_.first_round;
  int64_t completed_ = current_ - 1;
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_ROUND_COUNTER_H_
