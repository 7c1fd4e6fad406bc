// What every part of the gossip machine may read, and where it puts effects.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_CONTEXT_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_CONTEXT_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "client/gossip/gossip_events.h"
#include "client/gossip/gossip_parts.h"
#include "client/gossip/machine/epoch.h"
#include "client/gossip/machine/round_counter.h"

namespace parley::gossip_parts {

// A view of the machine's members. Only the machine changes the epoch, the
// round and the time.
struct Context {
  const GossipMachineOptions& options;
  const Epoch& epoch;
  const RoundCounter& rounds;
  const absl::Time& now;
  std::vector<GossipEffect>& effects;  // of the current step

  template <typename Effect>
  void Emit(Effect effect) const {
    effects.emplace_back(std::move(effect));
  }
  void Log(LogLevel level, std::string text) const {
    Emit(gossip_effect::Say{level, std::move(text)});
  }

  int64_t round() const { return rounds.current(); }
  const std::string& NameOf(int peer) const { return epoch.names()[peer]; }
  v1::PeerUse edge_use() const {
    return options.flows ? v1::FLOW : v1::EXCHANGE;
  }
  // Returns the round with which the peers have started or resumed together.
  int64_t common_first_round() const {
    return options.resumes ? options.first_round : 1;
  }
  // Returns how long to wait for a peer that has disappeared.
  absl::Duration absence_timeout() const {
    return kAbsenceTimeouts * options.edge_timeout;
  }

  // Names a payload of the current round.
  v1::PeerStep StepOf(v1::PeerUse use, int32_t step = 0) const {
    v1::PeerStep result;
    result.set_epoch(epoch.number());
    result.set_round(round());
    result.set_use(use);
    result.set_step(step);
    return result;
  }
  v1::PeerStep EdgeStep() const { return StepOf(edge_use()); }
  bool IsCurrent(const v1::PeerStep& step, v1::PeerUse use) const {
    return step.use() == use && step.round() == round();
  }
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_CONTEXT_H_
