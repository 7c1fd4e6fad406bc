#include "client/gossip/machine/neighbour_links.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/topology/cost_model.h"

namespace parley::gossip_parts {
namespace {

// Returns the step that `message` refers to, or null if it has none.
const v1::PeerStep* StepIn(const v1::PeerMessage& message) {
  if (message.has_ready()) return &message.ready().step();
  if (message.has_begin()) return &message.begin().step();
  if (message.has_received()) return &message.received().step();
  return message.has_decision() ? &message.decision().step() : nullptr;
}

}  // namespace

NeighbourLinks::NeighbourLinks(const Context* context, Callbacks callbacks,
                               Rng jitter)
    : context_(*context),
      callbacks_(std::move(callbacks)),
      dialer_({.hello = &context_.epoch.hello(),
               .names = &context_.epoch.names(),
               .neighbours = &neighbours_,
               .effects = &context_.effects,
               .hello_to = [this](const auto& n) { return HelloTo(n); },
               .lose = [this](int peer, auto why) { Close(peer, why); },
               .links_after = 1,
               .edge_timeout = context_.options.edge_timeout},
              jitter) {}

void NeighbourLinks::AddPlanned() {
  const Epoch& epoch = context_.epoch;
  const bool random = epoch.plan().schedule().period() == 0;
  if (!random && std::exchange(planned_, true)) return;
  std::set<int> wanted = epoch.plan().NeighboursOf(
      std::min(context_.round(), context_.rounds.training_rounds()),
      epoch.self());
  const bool averages =
      context_.options.average_every > 0 || context_.options.final_average;
  if (epoch.peers() > 1 && averages) {
    wanted.insert({epoch.successor(), epoch.predecessor()});
  }
  for (const int peer : wanted) {
    const auto [it, added] = neighbours_.try_emplace(peer);
    if (added) it->second.since = context_.now;
  }
  if (!averages || !epoch.hello().all_to_all()) return;
  if (epoch.peers() > kMaxAllToAllPeers) return;
  for (int peer = 0; peer < epoch.peers(); ++peer) {
    if (peer == epoch.self() || neighbours_.contains(peer)) continue;
    neighbours_[peer].since = context_.now;
    neighbours_[peer].optional = true;
  }
}

void NeighbourLinks::Renumber(const std::vector<int>& index,
                              absl::FunctionRef<bool(int)> required) {
  const std::map<int, Neighbour> old = std::exchange(neighbours_, {});
  dialer_.SetNames(&context_.epoch.names());
  planned_ = false;
  AddPlanned();
  for (const auto& [old_peer, n] : old) {
    const int peer = index[old_peer];
    if (peer < 0) continue;
    if (required(peer)) neighbours_[peer].optional = false;
    if (!neighbours_.contains(peer)) continue;
    neighbours_[peer].since = context_.now;
    neighbours_[peer].incarnation = n.incarnation;
  }
}

v1::PeerMessage NeighbourLinks::HelloTo(const Neighbour& n) const {
  v1::PeerMessage message;
  v1::PeerHello& hello = *message.mutable_hello() = context_.epoch.hello();
  hello.set_round(callbacks_.hello_round());
  hello.set_met(n.earlier != 0 ? n.earlier : n.incarnation);
  hello.set_average_only(n.optional);
  return message;
}

bool NeighbourLinks::Establish(uint64_t link, const v1::PeerHello& hello) {
  dialer_.Take(link, hello, context_.now);
  Neighbour& n = neighbours_[hello.index()];
  const uint64_t known = std::exchange(n.incarnation, hello.incarnation());
  if (known != n.incarnation) n.earlier = known;
  n.reconnected = known == n.incarnation;
  n.all_to_all = hello.all_to_all();
  n.optional &= hello.average_only();
  n.round = 0;
  RecordRound(n, hello.round());
  n.chunks = 0;
  n.ready.reset();
  return known != 0 && known != n.incarnation;
}

void NeighbourLinks::RecordRound(Neighbour& n, int64_t round) {
  if (n.optional) return;
  n.round = std::max(n.round, round);
  saw_second_round_ |= n.round > context_.common_first_round();
}

bool NeighbourLinks::OnMessage(int peer, const v1::PeerMessage& message) {
  const v1::PeerHello& own = context_.epoch.hello();
  const v1::PeerStep* step = StepIn(message);
  if (step != nullptr && step->epoch() != own.epoch()) {
    Close(peer, absl::StrCat("peers joined or left, and one side does not know "
                             "yet (the neighbour has peer list version ",
                             step->epoch(), ", expected ", own.epoch(), ")"));
    return false;
  }
  if (message.has_begin() &&
      message.begin().schedule_hash() != own.schedule_hash()) {
    Close(peer,
          "the neighbour uses a different topology or averaging weights; use "
          "the same run file and Parley version on all peers");
    return false;
  }
  if (message.has_goodbye()) {
    Close(peer, message.goodbye().reason());
    return false;
  }
  // A neighbour that knows its own rows has a model to copy. It may wait for
  // this peer's rows before it states a round.
  if (message.rows().peers().contains(peer)) RecordRound(neighbours_[peer], 1);
  if (message.has_leave()) {
    Neighbour& n = neighbours_[peer];
    n.left = true;
    n.completed = message.leave().completed();
  }
  return !message.has_ready() || OnReady(peer, message.ready().step());
}

bool NeighbourLinks::OnReady(int peer, const v1::PeerStep& step) {
  Neighbour& n = neighbours_[peer];
  n.ready = step;
  if (step.use() == v1::COPY_MODEL) return true;
  RecordRound(n, step.round());
  if (step.use() == v1::FLOW && step.round() < context_.round()) {
    // A decision cannot refuse it, as that would refer to the opposite flow.
    Close(peer, absl::StrCat("the neighbour fell behind: it is still in round ",
                             step.round(), ", but this client is in round ",
                             context_.round()));
    return false;
  }
  n.earlier = 0;
  return true;
}

int NeighbourLinks::OnChunkCount(uint64_t link, uint64_t chunks) {
  const int peer = dialer_.PeerOf(link);
  if (peer < 0) return -1;
  return std::exchange(neighbours_[peer].chunks, chunks) != chunks ? peer : -1;
}

void NeighbourLinks::OnClosed(uint64_t link, absl::string_view why) {
  const int peer = dialer_.Closed(link);
  if (peer >= 0) OnLost(peer, why);
}

void NeighbourLinks::Close(int peer, absl::string_view why) {
  if (dialer_.HangUp(peer)) OnLost(peer, why);
}

void NeighbourLinks::OnLost(int peer, absl::string_view why) {
  Neighbour& n = neighbours_[peer];
  const bool was_up = n.up;
  const uint64_t link = dialer_.Lost(peer, why, context_.now);
  n.ready.reset();
  callbacks_.on_lost(peer, link, was_up);
}

void NeighbourLinks::Send(int peer, v1::PeerMessage message) {
  const Neighbour& n = neighbours_[peer];
  if (n.up) context_.Emit(gossip_effect::Send{n.link, std::move(message)});
}

void NeighbourLinks::SendDecision(int peer, const v1::PeerStep& step,
                                  bool committed, absl::string_view reason) {
  v1::PeerMessage message;
  *message.mutable_decision()->mutable_step() = step;
  message.mutable_decision()->set_committed(committed);
  message.mutable_decision()->set_reason(std::string(reason));
  Send(peer, std::move(message));
}

bool NeighbourLinks::HasLeftEpoch(int peer) const {
  if (const auto it = neighbours_.find(peer); it != neighbours_.end()) {
    if (it->second.up) return false;
    if (it->second.ahead) return true;
  }
  return context_.epoch.NextIsDue(context_.rounds) ||
         context_.epoch.NextOmits(peer);
}

int NeighbourLinks::MostReachable() const {
  int gone = 0;
  bool isolated = !neighbours_.empty();
  for (const auto& [peer, n] : neighbours_) {
    const bool away = n.left ? !n.completed : !n.up;
    if (n.optional) {
      // No round needs that link, and losing it says nothing about its peer.
      if (n.left && away) ++gone;
    } else if (away && (n.met || context_.now >=
                                     n.since + context_.options.edge_timeout)) {
      ++gone;
    } else {
      isolated = false;
    }
  }
  return isolated ? 1 : context_.epoch.peers() - gone;
}

int64_t NeighbourLinks::LatestRound(int lead) const {
  int64_t round = 0;
  for (const auto& [peer, n] : neighbours_) {
    if (!n.up || n.optional) continue;
    round =
        std::max(round, n.WaitsInRound() ? n.ready->round() : n.round + lead);
  }
  return round;
}

}  // namespace parley::gossip_parts
