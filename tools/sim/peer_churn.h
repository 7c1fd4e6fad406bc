// Lets the peers of a simulated gossip run leave and return.
#ifndef PARLEY_TOOLS_SIM_PEER_CHURN_H_
#define PARLEY_TOOLS_SIM_PEER_CHURN_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "parley/v1/run.pb.h"
#include "tools/sim/availability.h"
#include "tools/sim/gossip_world.h"

namespace parley {

// Takes the coordinator's place: between two rounds, it ends the peers that are
// outside their DailyWindow, starts those that are back, and announces the new
// peer list. Borrows `config`, and runs on the world's control executor.
class PeerChurn {
 public:
  PeerChurn(const v1::RunConfig* config, int peers, double availability);

  // Returns InvalidArgument if the run does not allow peers to leave.
  absl::Status Check() const;

  // Returns the current peers in ascending order. All take part in round 1.
  const std::vector<int>& members() const { return members_; }

  // Requires that all members wait for the verdict on `round`. Changes the peer
  // list and calls `resume` as soon as enough peers are available, or fails
  // `world` if they never are.
  void AfterRound(int64_t round, GossipWorld* world,
                  std::function<void()> resume);

 private:
  absl::StatusOr<std::shared_ptr<const Schedule>> GraphOf(int64_t peers) const;
  absl::Status Change(std::vector<int> next, int64_t round, GossipWorld* world);

  const v1::RunConfig& config_;
  std::vector<DailyWindow> windows_;  // By peer.
  std::vector<int> members_;
  int64_t epoch_ = 0;
};

}  // namespace parley

#endif  // PARLEY_TOOLS_SIM_PEER_CHURN_H_
