// The exchanges of a peer: who offers, who takes, and what becomes of each.
#ifndef PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_EXCHANGE_H_
#define PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_EXCHANGE_H_

#include <cstdint>
#include <deque>
#include <optional>
#include <set>

#include "client/gossip/pairwise/pairwise_links.h"

namespace parley::pairwise_parts {

// A peer is in one exchange at a time, so two peers must both be free for one.
// Nobody can wait in a circle: the end with the lower index offers, and waits
// for the other one, which takes the offer once it is free. Whoever waits with
// an offer thus waits for a higher index. The higher end asks for an offer, and
// stays free meanwhile.
//
// The lower end decides the outcome, as in GossipMachine. Each edge numbers its
// own exchanges.
class PairwiseExchange {
 public:
  PairwiseExchange(const Context* context, PairwiseLinks* links)
      : context_(*context), links_(*links) {}

  // The current step wants an exchange with `peer`.
  void Want(int peer);
  // Begins the next exchange, if this peer is free and another one waits.
  void Advance();
  void CheckDeadlines();
  absl::Time WakeAt() const;

  // Call it before the neighbour's entry has the new `incarnation`.
  void OnLinkUp(int peer, uint64_t incarnation);
  void OnLinkLost(int peer);
  void OnMessage(int peer, const v1::PeerMessage& message);
  void OnPayload(int peer);
  void OnActivity(int peer);
  void OnPrepared();
  void OnStaged() { exchange_.reset(); }
  // Resets the two sets of neighbours below.
  void OnStepEnded();

  bool is_wanted() const { return want_.has_value(); }
  bool is_busy() const { return exchange_ || preparing_; }
  // The neighbours with which the current step had an exchange, or lost one.
  const std::set<int>& used() const { return used_; }
  const std::set<int>& lost() const { return lost_; }

 private:
  enum class Stage {
    kOffered,  // By this peer.
    kMoving,
    kClosing  // It is decided or in doubt, and its numbers are being applied.
  };
  struct Exchange {
    int peer;
    int64_t number;
    Stage stage;
    bool wanted;  // By the current step.
    absl::Time since;
    absl::Time moved;
    bool prepared = false;
    bool begun = false;     // The neighbour's payload is arriving.
    bool whole = false;     // It has arrived.
    bool received = false;  // The neighbour has this peer's payload.
  };
  struct Wish {
    int peer;
    absl::Time since;
  };

  bool Decides(int peer) const { return context_.self() < peer; }
  bool IsIn(int peer, Stage stage) const {
    return exchange_ && exchange_->peer == peer && exchange_->stage == stage;
  }
  v1::PeerStep StepOf(int64_t number) const;
  bool IsCurrent(int peer, const v1::PeerStep& step) const;
  void Enqueue(int peer);
  // Closes the link to a neighbour that has sent `what` out of turn.
  void Reject(int peer, absl::string_view what);

  void OnReady(int peer, const v1::PeerStep& step);
  void OnBegin(int peer, const v1::PeerBegin& begin);
  void OnDecision(int peer, const v1::PeerDecision& decision);
  void OnSettle(int peer, const v1::PeerSettle& settle);
  void OnPairing(int peer, v1::PeerPairing::Kind kind);
  void Prepare();
  void MaybeCommit();
  void End(bool used);
  void Abandon();
  void SettleDoubt(int peer, bool committed);
  absl::Time WantDeadline() const;
  absl::Time ExchangeDeadline() const;

  const Context& context_;
  PairwiseLinks& links_;
  std::optional<Wish> want_;
  std::deque<int> queue_;  // Whom to offer an exchange, or whose offer to take.
  std::optional<Exchange> exchange_;
  bool preparing_ = false;  // Perhaps for an exchange that was abandoned.
  std::set<int> used_, lost_;
};

}  // namespace parley::pairwise_parts

#endif  // PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_EXCHANGE_H_
