#include "client/gossip/machine/edge_round.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace parley::gossip_parts {

void EdgeRound::CancelSkippedRounds() {
  const std::string why =
      absl::StrCat(context_.epoch.hello().name(), " skipped ahead to round ",
                   context_.round());
  for (const auto& [peer, n] : links_.all()) {
    if (!n.up || n.optional) continue;
    const bool waits = n.ready && n.ready->use() == context_.edge_use() &&
                       n.ready->round() < context_.round();
    if (!context_.options.flows) {
      if (!waits) continue;
      links_.SendDecision(peer, *n.ready, false, why);
      links_.ClearRequest(peer);
    } else if (waits) {
      links_.Close(peer, why);
    } else {
      v1::PeerStep skipped = context_.EdgeStep();
      skipped.set_round(context_.round() - 1);
      links_.SendDecision(peer, skipped, false, why);
    }
  }
}

void EdgeRound::Begin(bool hand_over) {
  used_ = lost_ = 0;
  edges_.clear();
  double given = 0;
  for (const PlannedEdge& plan :
       context_.epoch.plan().EdgesOf(context_.round(), context_.epoch.self())) {
    edges_.push_back(
        {.plan = plan,
         .position = static_cast<int>(edges_.size()),
         .in = plan.in != 0 && !hand_over ? State::kWaiting : State::kUnused,
         .out = plan.out != 0 ? State::kWaiting : State::kUnused,
         .last_activity = context_.now});
    given += plan.out;
    if (plan.in != 0 && hand_over) {
      links_.SendDecision(plan.peer, context_.EdgeStep(), false,
                          "it is leaving the run");
    }
  }
  out_scale_ = hand_over && given > 0 ? 1 / given : 1;
}

void EdgeRound::Advance() {
  bool first = true;  // of the edges that still have to receive
  for (Edge& edge : edges_) {
    const int peer = edge.plan.peer;
    const Neighbour& n = links_.Get(peer);
    const int64_t their_round =
        std::max(n.round, n.WaitsInRound() ? n.ready->round() : 0);
    if (n.up && their_round > context_.round()) {
      Fail(edge, absl::StrCat(context_.NameOf(peer), " is already in round ",
                              their_round));
    }
    // Nothing moves in a direction that is in doubt.
    if (first && edge.in == State::kWaiting && n.up && !staging_.busy() &&
        (context_.options.flows || !ledger_.doubt(peer))) {
      edge.in = State::kMoving;
      staging_.Request(peer, context_.EdgeStep(), edge.plan.in);
    }
    first &= !IsOpen(edge.in);
    if (edge.out != State::kWaiting) continue;
    if (n.ready && n.IsReadyFor(context_.EdgeStep()) && !ledger_.doubt(peer)) {
      edge.out = State::kMoving;
      links_.ClearRequest(peer);
      context_.Emit(gossip_effect::SendPayload{
          n.link, peer, context_.EdgeStep(), out_scale_});
    } else if (const auto it = declined_.find(peer);
               it != declined_.end() && it->second >= context_.round()) {
      // A peer that declines a round takes part in no earlier one either.
      edge.out = State::kFailed;
      CountAsLost(edge);
    }
  }
}

void EdgeRound::CheckDeadlines() {
  for (Edge& edge : edges_) {
    if (context_.now < DeadlineOf(edge)) continue;
    Fail(edge,
         "the model exchange timed out; if the network or the neighbour is "
         "slow, increase gossip.edge_seconds");
  }
}

absl::Time EdgeRound::Deadline() const {
  absl::Time first = absl::InfiniteFuture();
  for (const Edge& edge : edges_) first = std::min(first, DeadlineOf(edge));
  return first;
}

absl::Time EdgeRound::DeadlineOf(const Edge& edge) const {
  if (!edge.open()) return absl::InfiniteFuture();
  const auto it = links_.all().find(edge.plan.peer);
  if (it == links_.all().end()) return context_.now;
  const auto& [peer, n] = *it;
  if (n.left || n.refused || links_.HasLeftEpoch(peer)) return context_.now;
  const absl::Duration timeout = context_.options.edge_timeout;
  // The neighbour may have to wait for the edges before this one in its order.
  const absl::Time idle = edge.last_activity + (1 + edge.position) * timeout;
  if (!n.up) return std::min(idle, n.since + timeout);
  return n.reconnected && context_.options.flows ? idle : barrier_.Extend(idle);
}

bool EdgeRound::done() const {
  return absl::c_none_of(edges_, [](const Edge& edge) { return edge.open(); });
}

void EdgeRound::OnActivity(int peer) {
  if (Edge* edge = Find(peer)) edge->last_activity = context_.now;
}

void EdgeRound::OnPrepared() {
  for (Edge& edge : edges_) edge.last_activity = context_.now;
}

// The neighbour need not wait for an exchange that this peer has given up.
void EdgeRound::OnReady(int peer, const v1::PeerStep& step) {
  if (step.use() != v1::EXCHANGE || step.round() > context_.round()) return;
  const Edge* edge = Find(peer);
  if (step.round() < context_.round() ||
      (edge != nullptr && edge->in == State::kFailed)) {
    links_.SendDecision(
        peer, step, false,
        absl::StrCat(context_.epoch.hello().name(), " is already in round ",
                     context_.round()));
  }
}

bool EdgeRound::OnPayload(int peer) {
  Edge* edge = Find(peer);
  if (edge == nullptr || edge->in != State::kMoving) return false;
  edge->in = State::kArrived;
  edge->omega = staging_.omega();
  edge->scale = staging_.scale();
  if (!context_.options.flows && !ledger_.DecidesExchange(peer)) {
    links_.Send(peer, ReceivedMessage(staging_.step()));
  } else if (context_.options.flows || edge->acknowledged) {
    Commit(*edge);
  }
  return true;
}

void EdgeRound::OnReceived(int peer, const v1::PeerStep& step) {
  Edge* edge = Find(peer);
  if (edge == nullptr || !context_.IsCurrent(step, v1::EXCHANGE)) return;
  if (!ledger_.DecidesExchange(peer)) return;
  edge->acknowledged = true;
  if (edge->in == State::kArrived) Commit(*edge);
}

void EdgeRound::OnDecision(int peer, const v1::PeerDecision& decision) {
  const v1::PeerStep& step = decision.step();
  if (step.use() != context_.edge_use()) return;
  if (ledger_.OnDecision(peer, decision)) return;
  if (context_.options.flows && !decision.committed()) {
    declined_[peer] = step.round();  // which may be a future round
    return;
  }
  Edge* edge = Find(peer);
  if (edge == nullptr || step.round() != context_.round()) return;
  if (!decision.committed()) {
    Fail(*edge,
         absl::StrCat(context_.NameOf(peer),
                      " cancelled the model exchange: ", decision.reason()));
  } else if (context_.options.flows) {
    if (edge->out != State::kMoving) return;
    edge->out = State::kDone;
    context_.Emit(gossip_effect::Give{peer, edge->plan.out * out_scale_});
  } else if (!ledger_.DecidesExchange(peer) && edge->in == State::kArrived) {
    edge->in = edge->out = State::kDone;
    ++used_;
    context_.Emit(gossip_effect::Fold{peer, step, edge->plan.in, edge->omega});
  }
}

void EdgeRound::OnLeave(int peer) {
  if (Edge* edge = Find(peer)) {
    Fail(*edge, absl::StrCat(context_.NameOf(peer), " has left the run"));
  }
}

// A flow that an earlier link lost is not requested again, so its sender need
// not wait for that.
void EdgeRound::OnLinkUp(int peer) {
  const Edge* edge = Find(peer);
  if (context_.options.flows && edge != nullptr && edge->in == State::kFailed) {
    links_.SendDecision(peer, context_.EdgeStep(), false,
                        "an earlier connection broke during the transfer");
  }
}

void EdgeRound::OnLinkLost(int peer) {
  if (Edge* edge = Find(peer)) Interrupt(*edge);
}

bool EdgeRound::IsSendingTo(int peer) const {
  return absl::c_any_of(edges_, [peer](const Edge& edge) {
    return edge.plan.peer == peer && edge.out == State::kMoving;
  });
}

bool EdgeRound::HasDelivered() const {
  bool any = false, all = true;
  for (const Edge& edge : edges_) {
    any |= edge.out == State::kDone;
    all &= edge.out == State::kDone || edge.out == State::kUnused ||
           ledger_.doubt(edge.plan.peer) == context_.round();
  }
  return any && (all || !context_.options.flows);
}

EdgeRound::Edge* EdgeRound::Find(int peer) {
  for (Edge& edge : edges_) {
    if (edge.plan.peer == peer) return &edge;
  }
  return nullptr;
}

// Decides that the incoming payload counts, and with it an exchange's outgoing
// one.
void EdgeRound::Commit(Edge& edge) {
  const int peer = edge.plan.peer;
  ledger_.Decide(peer, /*committed=*/true);
  edge.in = State::kDone;
  if (!context_.options.flows) edge.out = State::kDone;
  ++used_;
  links_.SendDecision(peer, context_.EdgeStep(), true);
  context_.Emit(gossip_effect::Fold{peer, context_.EdgeStep(),
                                    edge.plan.in * edge.scale, edge.omega});
}

// Gives up the edge. If a transfer is active, the link is closed too, so that
// the rest of it cannot be mistaken for a later payload.
void EdgeRound::Fail(Edge& edge, absl::string_view why) {
  const int peer = edge.plan.peer;
  if (edge.active()) {
    if (links_.Get(peer).link != 0) return links_.Close(peer, why);
    return Interrupt(edge);
  }
  if (!edge.open()) return;
  if (edge.in == State::kWaiting) edge.in = State::kFailed;
  if (edge.out == State::kWaiting) edge.out = State::kFailed;
  CountAsLost(edge);
  ledger_.Decide(peer, /*committed=*/false);
  if (!context_.options.flows) {
    links_.SendDecision(peer, context_.EdgeStep(), false, why);
  }
}

// Ends the active transfers of an edge that has lost its link. Those that have
// not begun may still use the next link.
void EdgeRound::Interrupt(Edge& edge) {
  const int peer = edge.plan.peer;
  if (context_.options.flows) {
    if (edge.in == State::kMoving) {
      edge.in = State::kFailed;
      ledger_.Decide(peer, /*committed=*/false);
      CountAsLost(edge);
    }
    if (edge.out == State::kMoving) {
      edge.out = State::kFailed;
      ledger_.EnterDoubt(peer, edge.plan.out * out_scale_);
    }
    return;
  }
  if (!edge.active()) return;
  CountAsLost(edge);
  if (ledger_.DecidesExchange(peer)) {
    ledger_.Decide(peer, /*committed=*/false);
    if (edge.in == State::kArrived) staging_.set_busy(false);
  } else if (edge.in == State::kArrived) {
    ledger_.EnterDoubt(peer, edge.plan.in);
  }
  edge.in = edge.out = State::kFailed;
}

// An edge is counted once, even if both of its directions fail.
void EdgeRound::CountAsLost(Edge& edge) {
  if (!std::exchange(edge.lost, true)) ++lost_;
}

}  // namespace parley::gossip_parts
