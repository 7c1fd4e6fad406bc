// What a peer tells of a round to whoever audits it, or puts the rounds of all
// peers together.
#ifndef PARLEY_CLIENT_GOSSIP_PEER_REPORT_H_
#define PARLEY_CLIENT_GOSSIP_PEER_REPORT_H_

#include <cstdint>
#include <optional>

#include "client/gossip/gossip_driver.h"
#include "client/gossip/peer_state.h"
#include "common/report/conservation.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

PeerBooks BooksOf(int peer, const PeerState& state);

// Numbers of the sketches of what was sent and mixed, as released peers have
// them; and of that of the model, which tells Tr Ξ with a standard deviation of
// sqrt(2/1024) = 4.4 % at most.
inline constexpr int kMixingSketchNumbers = 256;
inline constexpr int kModelSketchNumbers = 1024;

// Returns the report without its evaluation. Without a `sketch_seed`, it has no
// sketches either, except for the norm that the audit takes from one.
v1::PeerReport ReportOf(const GossipRound& round, const PeerState& state,
                        int64_t epoch, std::optional<uint64_t> sketch_seed);

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_PEER_REPORT_H_
