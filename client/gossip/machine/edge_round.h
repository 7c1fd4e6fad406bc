// Moves the payloads of a gossip round over its edges.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_EDGE_ROUND_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_EDGE_ROUND_H_

#include <cstdint>
#include <map>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "client/gossip/edge_plan.h"
#include "client/gossip/machine/context.h"
#include "client/gossip/machine/edge_ledger.h"
#include "client/gossip/machine/neighbour_links.h"
#include "client/gossip/machine/staging_buffer.h"
#include "client/gossip/machine/start_barrier.h"

namespace parley::gossip_parts {

// Between Begin() and End(), each edge is used or given up, and the outcome is
// recorded in the ledger. Payloads are received one at a time, in the plan's
// order. Outside a gossip round there are no edges, but events are still
// accepted, since they may concern an earlier or a later round.
class EdgeRound {
 public:
  EdgeRound(const Context* context, NeighbourLinks* links,
            StagingBuffer* staging, EdgeLedger* ledger,
            const StartBarrier* barrier)
      : context_(*context),
        links_(*links),
        staging_(*staging),
        ledger_(*ledger),
        barrier_(*barrier) {}

  // Releases neighbours that may be waiting for this peer in a round that it
  // has skipped. Call it before Begin().
  void CancelSkippedRounds();
  // Plans the current round's edges. With `hand_over`, declines all incoming
  // flows and scales the outgoing ones so that this peer keeps nothing.
  void Begin(bool hand_over);
  // Requests and sends all payloads that can move now. Advance(),
  // CheckDeadlines() and Deadline() require that the round is prepared.
  void Advance();
  void CheckDeadlines();
  absl::Time Deadline() const;
  bool done() const;
  void End() { edges_.clear(); }

  // Restarts the timeout of the edge to `peer`, or of all edges.
  void OnActivity(int peer);
  void OnPrepared();
  void OnReady(int peer, const v1::PeerStep& step);
  // Returns false if the staged payload is no longer wanted.
  bool OnPayload(int peer);
  void OnReceived(int peer, const v1::PeerStep& step);
  void OnDecision(int peer, const v1::PeerDecision& decision);
  void OnLeave(int peer);
  void OnLinkUp(int peer);
  void OnLinkLost(int peer);
  void OnNewEpoch() { declined_.clear(); }

  bool IsSendingTo(int peer) const;
  // Returns whether this peer's model reached a neighbour and, with flows, no
  // share is known to have been refused.
  bool HasDelivered() const;
  // These count the edges of the last round that began.
  int used() const { return used_; }
  int lost() const { return lost_; }

 private:
  // The state of one direction of an edge. kArrived is an exchange's payload
  // that is staged and awaits the decision.
  enum class State { kUnused, kWaiting, kMoving, kArrived, kDone, kFailed };
  static bool IsActive(State s) {
    return s == State::kMoving || s == State::kArrived;
  }
  static bool IsOpen(State s) { return s == State::kWaiting || IsActive(s); }

  struct Edge {
    PlannedEdge plan;
    int position;  // in the plan's order
    State in;
    State out;
    absl::Time last_activity;
    bool acknowledged = false;  // whether the neighbour has this peer's payload
    bool lost = false;
    double omega = 1;  // of the incoming payload
    double scale = 1;

    bool open() const { return IsOpen(in) || IsOpen(out); }
    bool active() const { return IsActive(in) || IsActive(out); }
  };

  Edge* Find(int peer);
  absl::Time DeadlineOf(const Edge& edge) const;
  void Commit(Edge& edge);
  void Fail(Edge& edge, absl::string_view why);
  void Interrupt(Edge& edge);
  void CountAsLost(Edge& edge);

  const Context& context_;
  NeighbourLinks& links_;
  StagingBuffer& staging_;
  EdgeLedger& ledger_;
  const StartBarrier& barrier_;
  std::vector<Edge> edges_;
  double out_scale_ = 1;
  // By peer, the round in which it last declined this peer's flow.
  std::map<int, int64_t> declined_;
  int used_ = 0;
  int lost_ = 0;
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_EDGE_ROUND_H_
