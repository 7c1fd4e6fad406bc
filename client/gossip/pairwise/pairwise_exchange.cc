#include "client/gossip/pairwise/pairwise_exchange.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace parley::pairwise_parts {
namespace {

// A neighbour that answers may be waiting for others, so an offer or a request
// to it lasts for this many edge timeouts instead of one.
constexpr int kBusyTimeouts = 4;

}  // namespace

v1::PeerStep PairwiseExchange::StepOf(int64_t number) const {
  v1::PeerStep step;
  step.set_epoch(context_.options.hello.epoch());
  step.set_round(number);
  step.set_use(v1::EXCHANGE);
  return step;
}

bool PairwiseExchange::IsCurrent(int peer, const v1::PeerStep& step) const {
  return exchange_ && exchange_->peer == peer &&
         SameStep(step, StepOf(exchange_->number));
}

void PairwiseExchange::Enqueue(int peer) {
  if (std::ranges::count(queue_, peer) == 0) queue_.push_back(peer);
}

void PairwiseExchange::Reject(int peer, absl::string_view what) {
  links_.Close(peer, absl::StrCat("protocol error: the neighbour ", what));
}

void PairwiseExchange::OnLinkUp(int peer, uint64_t incarnation) {
  Neighbour& n = links_.Get(peer);
  if (n.doubt && n.incarnation != incarnation) {
    context_.Warn(absl::StrCat(
        context_.options.names[peer],
        " restarted before confirming model exchange ", n.doubt->step.round(),
        "; training continues, but only one of the two peers may have applied "
        "that exchange"));
    SettleDoubt(peer, false);
  }
  n.offered = 0;
  if (Decides(peer)) {
    links_.Send(peer, SettleMessage(v1::EXCHANGE, n.committed, n.decided));
  } else if (want_ && want_->peer == peer) {
    want_->since = context_.now;
    links_.SendPairing(peer, v1::PeerPairing::ASK);
  }
}

void PairwiseExchange::OnLinkLost(int peer) {
  links_.Get(peer).offered = 0;
  // The neighbour's request is gone with the link, and it will ask again.
  if (!Decides(peer) || !want_ || want_->peer != peer) std::erase(queue_, peer);
  if (exchange_ && exchange_->peer == peer) Abandon();
}

void PairwiseExchange::OnMessage(int peer, const v1::PeerMessage& message) {
  switch (message.kind_case()) {
    case v1::PeerMessage::kReady:
      return OnReady(peer, message.ready().step());
    case v1::PeerMessage::kBegin:
      return OnBegin(peer, message.begin());
    case v1::PeerMessage::kReceived:
      if (!Decides(peer) || !IsCurrent(peer, message.received().step())) return;
      exchange_->received = true;
      exchange_->moved = context_.now;
      return MaybeCommit();
    case v1::PeerMessage::kDecision:
      return OnDecision(peer, message.decision());
    case v1::PeerMessage::kSettle:
      return OnSettle(peer, message.settle());
    case v1::PeerMessage::kPairing:
      return OnPairing(peer, message.pairing().kind());
    case v1::PeerMessage::kLeave:
      // It has sent its decisions before, so nothing remains in doubt.
      if (exchange_ && exchange_->peer == peer) exchange_->whole = false;
      return;
    default:
      return;
  }
}

// The message is an offer, or takes this peer's.
void PairwiseExchange::OnReady(int peer, const v1::PeerStep& step) {
  Neighbour& n = links_.Get(peer);
  if (!n.drawn || !SameStep(step, StepOf(step.round())))
    return Reject(peer, "sent an unexpected Ready message");
  if (Decides(peer)) {
    if (!IsCurrent(peer, step) || exchange_->stage != Stage::kOffered) {
      return Reject(peer, absl::StrCat("accepted exchange ", step.round(),
                                       ", which was not offered"));
    }
    exchange_->stage = Stage::kMoving;
    exchange_->moved = context_.now;
    return Prepare();
  }
  if (n.doubt || step.round() <= n.decided || n.offered > 0 ||
      IsIn(peer, Stage::kMoving)) {
    return Reject(peer,
                  absl::StrCat("unexpectedly offered exchange ", step.round(),
                               " after exchange ", n.decided));
  }
  n.offered = step.round();
  Enqueue(peer);
  if (exchange_) links_.SendPairing(peer, v1::PeerPairing::WAIT);
}

void PairwiseExchange::OnBegin(int peer, const v1::PeerBegin& begin) {
  if (begin.schedule_hash() != context_.options.hello.schedule_hash()) {
    return links_.Close(
        peer,
        "the neighbour uses a different topology or averaging weights; use the "
        "same run file and Parley version on all peers");
  }
  if (!IsCurrent(peer, begin.step()) || exchange_->stage != Stage::kMoving ||
      exchange_->begun) {
    return Reject(peer, absl::StrCat("sent an unexpected model for exchange ",
                                     begin.step().round()));
  }
  if (begin.weight() != 1) {
    return Reject(peer,
                  absl::StrCat("sent a model with invalid averaging weight ",
                               begin.weight()));
  }
  exchange_->begun = true;
  exchange_->moved = context_.now;
}

void PairwiseExchange::OnPayload(int peer) {
  if (!IsIn(peer, Stage::kMoving) || !exchange_->begun || exchange_->whole)
    return;
  exchange_->whole = true;
  exchange_->moved = context_.now;
  if (Decides(peer)) return MaybeCommit();
  links_.Send(peer, ReceivedMessage(StepOf(exchange_->number)));
}

void PairwiseExchange::OnActivity(int peer) {
  if (exchange_ && exchange_->peer == peer) exchange_->moved = context_.now;
}

void PairwiseExchange::OnDecision(int peer, const v1::PeerDecision& decision) {
  if (Decides(peer)) {
    return Reject(
        peer,
        "confirmed a model exchange, which only the peer listed first "
        "may do");
  }
  if (!IsCurrent(peer, decision.step()) || !decision.committed() ||
      exchange_->stage != Stage::kMoving || !exchange_->whole) {
    return Reject(
        peer, absl::StrCat("confirmed or cancelled model exchange ",
                           decision.step().round(), ", which is not complete"));
  }
  Neighbour& n = links_.Get(peer);
  n.committed = n.decided = exchange_->number;
  End(true);
}

void PairwiseExchange::OnSettle(int peer, const v1::PeerSettle& settle) {
  if (Decides(peer) || settle.use() != v1::EXCHANGE) return;
  Neighbour& n = links_.Get(peer);
  if (n.doubt) {
    const int64_t number = n.doubt->step.round();
    if (number > settle.decided()) {
      return links_.Close(
          peer,
          absl::StrCat(
              "will reconnect, because the neighbour has not yet confirmed or "
              "cancelled the interrupted model exchange number ",
              number));
    }
    SettleDoubt(peer, number == settle.committed());
  }
  n.committed = settle.committed();
  n.decided = settle.decided();
}

void PairwiseExchange::SettleDoubt(int peer, bool committed) {
  const auto doubt = *std::exchange(links_.Get(peer).doubt, std::nullopt);
  context_.Emit(gossip_effect::Settle{peer, doubt.step, committed, 1});
}

// WAIT needs no answer. It only shows that the neighbour is alive.
void PairwiseExchange::OnPairing(int peer, v1::PeerPairing::Kind kind) {
  Neighbour& n = links_.Get(peer);
  if (kind == v1::PeerPairing::ASK) {
    if (!n.drawn || !Decides(peer))
      return Reject(peer, "sent an unexpected request for an exchange");
    if (IsIn(peer, Stage::kOffered)) return;  // It has not seen the offer yet.
    Enqueue(peer);
    if (exchange_) links_.SendPairing(peer, v1::PeerPairing::WAIT);
  } else if (kind == v1::PeerPairing::WITHDRAW && !Decides(peer)) {
    if (IsIn(peer, Stage::kMoving))
      return Reject(peer, "withdrew an exchange that was already accepted");
    n.offered = 0;
    std::erase(queue_, peer);
  } else if (kind == v1::PeerPairing::DONE) {
    n.done = true;
    if (Decides(peer) && !(want_ && want_->peer == peer))
      std::erase(queue_, peer);
  }
}

void PairwiseExchange::Want(int peer) {
  want_ = Wish{peer, context_.now};
  if (!Decides(peer)) return links_.SendPairing(peer, v1::PeerPairing::ASK);
  if (IsIn(peer, Stage::kOffered)) {
    exchange_->wanted = true;
  } else {
    Enqueue(peer);
  }
}

void PairwiseExchange::Advance() {
  if (is_busy()) return;
  const auto next = std::ranges::find_if(queue_, [this](int peer) {
    const Neighbour& n = links_.Get(peer);
    return n.up && !n.doubt && (Decides(peer) || n.offered > 0);
  });
  if (next == queue_.end()) return;
  const int peer = *next;
  queue_.erase(next);
  Neighbour& n = links_.Get(peer);
  const bool offers = Decides(peer);
  exchange_ =
      Exchange{.peer = peer,
               .number = offers ? n.decided + 1 : std::exchange(n.offered, 0),
               .stage = offers ? Stage::kOffered : Stage::kMoving,
               .wanted = want_ && want_->peer == peer,
               .since = context_.now,
               .moved = context_.now};
  const v1::PeerStep step = StepOf(exchange_->number);
  context_.Emit(gossip_effect::Arm{n.link, peer, step});
  links_.Send(peer, ReadyMessage(step));
  if (!offers) Prepare();
}

void PairwiseExchange::Prepare() {
  preparing_ = true;
  context_.Emit(
      gossip_effect::Prepare{std::min(context_.step, context_.options.rounds)});
}

void PairwiseExchange::OnPrepared() {
  preparing_ = false;
  // The exchange may have been abandoned meanwhile.
  if (!exchange_ || exchange_->stage != Stage::kMoving || exchange_->prepared)
    return;
  exchange_->prepared = true;
  exchange_->moved = context_.now;
  const int peer = exchange_->peer;
  context_.Emit(gossip_effect::SendPayload{links_.Get(peer).link, peer,
                                           StepOf(exchange_->number)});
}

// This peer decides, once each end has the other's payload.
void PairwiseExchange::MaybeCommit() {
  if (exchange_->stage != Stage::kMoving || !exchange_->whole ||
      !exchange_->received) {
    return;
  }
  Neighbour& n = links_.Get(exchange_->peer);
  n.committed = n.decided = exchange_->number;
  v1::PeerMessage message;
  *message.mutable_decision()->mutable_step() = StepOf(exchange_->number);
  message.mutable_decision()->set_committed(true);
  links_.Send(exchange_->peer, std::move(message));
  End(true);
}

// Unless the exchange is `used`, it is in doubt.
void PairwiseExchange::End(bool used) {
  const int peer = exchange_->peer;
  const v1::PeerStep step = StepOf(exchange_->number);
  exchange_->stage = Stage::kClosing;
  if (used) {
    used_.insert(peer);
    context_.Emit(gossip_effect::Fold{peer, step, 0.5, 1});
  } else {
    lost_.insert(peer);
    links_.Get(peer).doubt = gossip_parts::Doubt{step};
    context_.Emit(gossip_effect::KeepDoubt{peer, step, 0.5});
  }
  if (std::exchange(exchange_->wanted, false)) want_.reset();
}

// The exchange has lost its link, or was withdrawn.
void PairwiseExchange::Abandon() {
  const int peer = exchange_->peer;
  if (exchange_->stage == Stage::kClosing) return;
  if (Decides(peer)) {
    links_.Get(peer).decided = exchange_->number;
  } else if (exchange_->whole) {
    return End(false);
  }
  if (exchange_->wanted) want_.reset();
  lost_.insert(peer);
  exchange_.reset();
}

void PairwiseExchange::OnStepEnded() {
  used_.clear();
  lost_.clear();
}

absl::Time PairwiseExchange::WantDeadline() const {
  if (!want_ || (exchange_ && exchange_->wanted)) return absl::InfiniteFuture();
  const absl::Duration timeout = context_.options.edge_timeout;
  const Neighbour& n = links_.Get(want_->peer);
  if (links_.IsGone(n, 1)) return context_.now;
  if (!n.up) return n.since + timeout;
  const bool is_silent = !Decides(want_->peer) && n.heard <= want_->since;
  return want_->since + (is_silent ? 1 : kBusyTimeouts) * timeout;
}

absl::Time PairwiseExchange::ExchangeDeadline() const {
  if (!exchange_ || exchange_->stage == Stage::kClosing)
    return absl::InfiniteFuture();
  const absl::Duration timeout = context_.options.edge_timeout;
  if (exchange_->stage == Stage::kMoving) return exchange_->moved + timeout;
  const bool answers = links_.Get(exchange_->peer).heard > exchange_->since;
  return exchange_->since + (answers ? kBusyTimeouts : 1) * timeout;
}

absl::Time PairwiseExchange::WakeAt() const {
  return std::min(WantDeadline(), ExchangeDeadline());
}

void PairwiseExchange::CheckDeadlines() {
  if (context_.now >= ExchangeDeadline()) {
    const int peer = exchange_->peer;
    if (exchange_->stage == Stage::kOffered &&
        links_.Get(peer).heard > exchange_->since) {
      links_.SendPairing(peer, v1::PeerPairing::WITHDRAW);
      Abandon();
    } else {
      links_.Close(peer,
                   "the model exchange timed out; if the network or the "
                   "neighbour is slow, increase gossip.edge_seconds");
    }
  }
  if (context_.now < WantDeadline()) return;
  const Wish wish = *std::exchange(want_, std::nullopt);
  lost_.insert(wish.peer);
  const Neighbour& n = links_.Get(wish.peer);
  if (Decides(wish.peer)) {
    std::erase(queue_, wish.peer);
  } else if (n.up && n.heard <= wish.since) {
    links_.Close(wish.peer, "the neighbour does not respond");
  }
}

}  // namespace parley::pairwise_parts
