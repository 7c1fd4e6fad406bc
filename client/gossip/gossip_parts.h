// What GossipMachine and PairwiseMachine share: their options, the messages
// that both send, and what they remember about a neighbour.
#ifndef PARLEY_CLIENT_GOSSIP_GOSSIP_PARTS_H_
#define PARLEY_CLIENT_GOSSIP_GOSSIP_PARTS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "absl/time/time.h"
#include "client/gossip/gossip_events.h"
#include "client/gossip/peer_dialer.h"
#include "client/gossip/shared_strings.h"
#include "parley/v1/peer.pb.h"

namespace parley {

using PeerSizes = std::map<int, PeerSize>;  // By index.

struct GossipMachineOptions {
  v1::PeerHello hello;  // of this peer; `round` is filled in
  SharedStrings names;  // of all peers
  int64_t rounds = 0;
  int64_t model_bytes = 0;
  bool trains_first = false;  // before it prepares what it sends
  // Edges give away (push-sum) instead of exchanging.
  bool flows = false;
  // Rounds that average all peers exactly: every so many; 0: none.
  int64_t average_every = 0;
  // Averages all peers exactly after the last round.
  bool final_average = true;
  absl::Duration edge_timeout = absl::Seconds(15);
  // Begins without peers that were never met for so long. For one that was and
  // is gone it waits for kAbsenceTimeouts edge timeouts at most.
  absl::Duration start_wait = absl::InfiniteDuration();
  // A peer that joins a run that goes on begins with this round: with nothing
  // (flows), or with the model of a neighbour.
  int64_t first_round = 1;
  bool joins = false;
  // So long a peer waits at the end, where the average after all rounds failed
  // or others may not know that it did not, for those who are gone to come
  // back, or for an epoch that goes on without them.
  absl::Duration epoch_wait = absl::ZeroDuration();
  // The peer starts from its checkpoint of the round before `first_round`.
  bool resumes = false;
  // The machine only computes the final average, after a PairwiseMachine.
  bool follows_pairs = false;
  // The peer fails instead of continuing with another peer's model.
  bool needs_own_state = false;
  bool saves = false;  // It has a place for checkpoints.
  // The number of rounds by which its trainer must know of a checkpoint.
  int checkpoint_notice = 0;
  // How much longer than edge_timeout a round waits for a connected neighbour.
  absl::Duration training_wait = {};
  v1::PeerSettings settings = {};
  // If it is set, the peers tell each other how many rounds they have missed.
  // It is the number that this peer has trained before `first_round`.
  std::optional<int64_t> trained_rounds = {};
  int64_t evaluate_every = 0;  // evaluation.every
  bool holds_average = false;  // As HoldsAverage.
  // By what a peer's rows are divided to weigh its local change.
  enum class RowWeights { kNone, kLargest, kMean } weights = RowWeights::kNone;
  // Returns how far so many steps lead, as EffectiveSteps does.
  std::function<double(double steps)> reach = std::identity();
  bool equal_steps = false;  // The peers agree on their steps after the first.
  double rows = 0;           // Of this peer, if its checkpoint states them.
  double largest_norm = 0;   // Likewise, as in gossip_effect::Weigh.
  CommonValues common = {};  // As far as the checkpoint states them.
  // If it is set, the peers of one process share this table. Passing it on
  // would take messages in proportion to the square of their number.
  std::shared_ptr<PeerSizes> shared_sizes = nullptr;
};

// Whether two steps are the same one.
inline bool SameStep(const v1::PeerStep& a, const v1::PeerStep& b) {
  return a.epoch() == b.epoch() && a.round() == b.round() &&
         a.use() == b.use() && a.step() == b.step();
}

inline v1::PeerMessage ReadyMessage(const v1::PeerStep& step) {
  v1::PeerMessage message;
  *message.mutable_ready()->mutable_step() = step;
  return message;
}

inline v1::PeerMessage ReceivedMessage(const v1::PeerStep& step) {
  v1::PeerMessage message;
  *message.mutable_received()->mutable_step() = step;
  return message;
}

inline v1::PeerMessage SettleMessage(v1::PeerUse use, int64_t committed,
                                     int64_t decided) {
  v1::PeerMessage message;
  message.mutable_settle()->set_use(use);
  message.mutable_settle()->set_committed(committed);
  message.mutable_settle()->set_decided(decided);
  return message;
}

namespace gossip_parts {

// A peer that has disappeared is awaited for this many edge timeouts.
inline constexpr int kAbsenceTimeouts = 4;

// A step that another peer decides, and whose outcome did not arrive in time.
struct Doubt {
  v1::PeerStep step;
  std::optional<bool> outcome = {};  // set once it is known

  // Returns the effect that applies the outcome in `round`.
  gossip_effect::Settle Settlement(int peer, int64_t round) const {
    return {peer, step, *outcome, round - step.round()};
  }
};

// What another peer has reported to a GossipMachine.
struct Neighbour : PeerContact {
  uint64_t incarnation = 0;
  uint64_t earlier = 0;  // its previous incarnation, until it is in a round
  bool reconnected =
      false;            // A transfer may have been lost with an earlier link.
  int64_t round = 0;    // the latest that it has stated over this link
  uint64_t chunks = 0;  // moved by this link, as of the last poll
  std::optional<v1::PeerStep> ready;  // its unanswered request for a payload
  bool all_to_all = false;            // whether it supports that plan
  bool completed = false;  // whether it has left after all its rounds

  bool IsReadyFor(const v1::PeerStep& step) const {
    return up && ready && SameStep(*ready, step);
  }
  bool WaitsForModel() const { return ready && ready->use() == v1::COPY_MODEL; }
  bool WaitsInRound() const { return ready && ready->use() != v1::COPY_MODEL; }
  // Returns whether it is ready for a payload of a round after `current`.
  bool IsPast(int64_t current) const {
    return up && WaitsInRound() && ready->round() > current;
  }
};

}  // namespace gossip_parts
}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_GOSSIP_PARTS_H_
