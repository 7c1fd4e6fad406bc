// Observes a peer's model between rounds.
#ifndef PARLEY_CLIENT_GOSSIP_ROUND_WATCHER_H_
#define PARLEY_CLIENT_GOSSIP_ROUND_WATCHER_H_

#include <cstdint>
#include <string>
#include <vector>

#include "client/gossip/peer_link.h"
#include "common/report/round_report.h"

namespace parley {

class PeerState;

// A round that a peer has mixed, and the peers of its epoch by index.
struct EndedRound {
  int64_t round = 0;
  int64_t last_round = 0;  // of the run, as far as is known
  std::vector<std::string> names;
  std::string first_address;  // of names[0]
};

// AfterRound and BeforeAverage are called one at a time on the work executor
// and may block; the peer still answers its neighbours meanwhile. The watcher
// accepts the links that have PeerOrigin::brings_model.
class RoundWatcher : public PeerAcceptor {
 public:
  // Returns this peer's measurements for the round, if any.
  virtual AverageDirectionReport AfterRound(const EndedRound& ended,
                                            const PeerState& state) = 0;
  // Called once, before the final average.
  virtual void BeforeAverage(int64_t last_round, const PeerState& state) = 0;
  // Makes blocked calls return soon. May be called at any time; never blocks.
  virtual void Stop() = 0;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_ROUND_WATCHER_H_
