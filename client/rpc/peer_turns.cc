#include "client/rpc/peer_turns.h"

#include <utility>

namespace parley {

PeerTurns& PeerTurns::OfProcess() {
  static auto* const turns = new PeerTurns(MakeRealClock().release());
  return *turns;
}

uint64_t PeerTurns::Request(Limits limits, Closure start) {
  uint64_t id;
  {
    MutexLock lock(mu_);
    id = ++last_id_;
    turns_[id] = {limits.turn, std::move(start)};
  }
  EndAfter(limits.wait, id);
  StartFirst();
  return id;
}

void PeerTurns::End(uint64_t id) {
  Closure start;
  {
    MutexLock lock(mu_);
    const auto turn = turns_.extract(id);
    if (turn.empty()) return;
    start = std::move(turn.mapped().start);
  }
  if (start) std::move(start)();
  StartFirst();
}

void PeerTurns::StartFirst() {
  uint64_t id;
  Turn turn;
  {
    MutexLock lock(mu_);
    if (turns_.empty()) return;
    id = turns_.begin()->first;
    turn = std::exchange(turns_.begin()->second, {});
  }
  if (!turn.start) return;
  EndAfter(turn.limit, id);
  std::move(turn.start)();
}

void PeerTurns::EndAfter(absl::Duration delay, uint64_t id) {
  clock_->RunAt(clock_->Now() + delay, [this, id] { End(id); });
}

}  // namespace parley
