// Breaks the transfers of a simulated gossip run at random.
#ifndef PARLEY_TOOLS_SIM_LINK_FAILURES_H_
#define PARLEY_TOOLS_SIM_LINK_FAILURES_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "tools/sim/in_process_peers.h"

namespace parley {

// A link breaks when a round's model arrives over it, if the link is lost in
// that round or one of its ends drops out. Both ends are then in that round, so
// the draws do not depend on timing. Evaluations, copies for returning peers
// and the final average are spared. Runs on the world's control executor.
class LinkFailures final : public PeerFaults {
 public:
  struct Options {
    uint64_t seed = 0;
    double dropout = 0;    // The probability for each peer and round.
    double link_loss = 0;  // The probability for each link and round.
    // Returns the round that a peer is in, or nothing after its last one.
    std::function<std::optional<int64_t>(int peer)> round_of;
  };
  explicit LinkFailures(Options options) : options_(std::move(options)) {}

  std::optional<int64_t> BreaksPayloadAfter(
      int from, int to, const v1::PeerBegin& begin) override;

 private:
  bool DropsOut(int peer) const;

  const Options options_;
};

}  // namespace parley

#endif  // PARLEY_TOOLS_SIM_LINK_FAILURES_H_
