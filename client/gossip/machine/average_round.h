// Runs a round in which all peers compute their exact average.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_AVERAGE_ROUND_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_AVERAGE_ROUND_H_

#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "client/gossip/machine/all_to_all.h"
#include "client/gossip/machine/average_ledger.h"
#include "client/gossip/machine/context.h"
#include "client/gossip/machine/neighbour_links.h"
#include "client/gossip/machine/ring_all_reduce.h"
#include "client/gossip/machine/staging_buffer.h"
#include "client/gossip/machine/start_barrier.h"

namespace parley::gossip_parts {

// Chooses one of two plans, which add the same segments in the same order:
//
// - AllToAll, if every peer has a link to every other. A peer that holds the
//   sum votes, and one that has all votes commits.
// - Otherwise RingAllReduce. Peer 0 commits when its token returns.
//
// A peer that has voted or passed the token on has promised that it holds the
// average. Any other peer can still cancel it. An average runs from Begin()
// until it is committed, cancelled or left in doubt, which the ledger records.
// At other times, events are ignored or passed to the ledger.
class AverageRound {
 public:
  AverageRound(const Context* context, NeighbourLinks* links,
               StagingBuffer* staging, AverageLedger* ledger,
               const StartBarrier* barrier)
      : context_(*context),
        links_(*links),
        staging_(*staging),
        ledger_(*ledger),
        barrier_(*barrier) {}

  void Begin();
  // Does all that is possible now. Until the round is `prepared`, that is only
  // agreeing on the plan.
  void Advance(bool prepared);
  // CheckDeadline() and WakeAt() require that the round is prepared.
  void CheckDeadline();
  absl::Time WakeAt() const;
  bool running() const { return running_; }

  // Restarts the timeout if the plan involves `peer`.
  void OnActivity(int peer);
  void OnPrepared() { last_activity_ = last_poll_ = context_.now; }
  // Reports whether any link has `moved` data since the last poll.
  void OnPoll(bool moved);

  // While is_all_to_all(), payloads bypass the staging buffer's arming. These
  // return false if the plan does not expect the payload.
  bool is_all_to_all() const { return all_to_all_.has_value(); }
  bool OnAllToAllBegin(int peer, const v1::PeerBegin& begin) {
    return all_to_all_->OnBegin(peer, begin);
  }
  bool OnAllToAllPayload(int peer);
  // Returns false if the staged segment is no longer wanted.
  bool OnRingPayload(int peer);

  void OnReceived(int peer, const v1::PeerStep& step);
  void OnDecision(const v1::PeerDecision& decision);
  void OnSummary(const v1::PeerSettle& summary);
  void OnLeave(int peer);
  // `armed` says whether the staging buffer awaited a payload over the link.
  void OnLinkLost(int peer, bool armed);

  // These describe the last average that began. Both are false if this peer
  // was the only one.
  bool committed() const { return outcome_ == true; }
  bool failed() const { return outcome_ == false; }

 private:
  void ChoosePlan(bool prepared);
  void UseRing(std::string reason);
  void LogPlan(std::string plan);
  void OnAllToAllDeclined(const std::string& reason);
  void AdvanceAllToAll(bool prepared);
  void AdvanceRing();
  bool Awaits(int peer) const;
  // Returns an empty string if the average can still succeed.
  std::string WhyImpossible() const;
  absl::Time Deadline() const;
  void Promise();
  void OnOutcome(const v1::PeerStep& step, bool committed);
  void Stop(bool committed);
  void Conclude(bool committed);
  void Fail(absl::string_view why);

  const Context& context_;
  NeighbourLinks& links_;
  StagingBuffer& staging_;
  AverageLedger& ledger_;
  const StartBarrier& barrier_;

  bool running_ = false;
  bool promised_ = false;
  std::optional<bool> outcome_;  // false also if it is in doubt
  std::optional<AllToAll> all_to_all_;
  // It exists under either plan, since the token may precede the choice.
  std::optional<RingAllReduce> ring_;
  std::string ring_reason_;  // empty unless the ring was chosen
  absl::Time choose_by_;     // while the choice waits for links
  absl::Time last_activity_;
  absl::Time last_poll_;

  // These carry over from one average to the next.
  bool previous_failed_ = false;
  std::string logged_plan_;
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_AVERAGE_ROUND_H_
