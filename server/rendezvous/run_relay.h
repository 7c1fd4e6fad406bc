// Forwards the segments of relayed links between the peers of one run. See
// common/rpc/RELAY.md.
#ifndef PARLEY_SERVER_RENDEZVOUS_RUN_RELAY_H_
#define PARLEY_SERVER_RENDEZVOUS_RUN_RELAY_H_

#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "common/base/mutex.h"
#include "common/topology/schedule.h"
#include "common/wire/relay_port.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Thread-safe.
class RunRelay {
 public:
  // After a restart, the peers wait for each other until `settles_at`.
  RunRelay(const v1::RunConfig& config, uint64_t run_id, absl::Time settles_at);

  void Update(const v1::Membership& membership);
  // Disconnects all peers, and admits no others.
  void Close();

  // Answers the ping, and sends that peer's segments to `port` from now on.
  // Returns FailedPrecondition if it is not in the run.
  absl::Status Attach(const v1::RelayPing& ping,
                      const std::shared_ptr<RelayPort>& port, absl::Time now);
  // `port` must have been attached as `sender`.
  void Forward(const std::string& sender, RelayPort& port,
               v1::RelaySegment segment);

 private:
  struct Epoch {
    int64_t number = 0;
    std::map<std::string, v1::Membership::Member> members;
    std::unique_ptr<const Schedule> schedule;         // Null if no graph fits.
    std::map<int64_t, std::set<int64_t>> neighbours;  // Filled on demand.
  };
  bool AreNeighbours(Epoch& epoch, const std::string& a,
                     const std::string& b) const;

  const TopologyOptions topology_;
  const uint64_t seed_, run_id_;
  const bool meets_at_first_;  // All peers send models to the first one.

  Mutex mu_;
  // The latest is last. Peers use the earlier ones until it begins.
  std::deque<Epoch> epochs_ GUARDED_BY(mu_);
  std::map<std::string, std::weak_ptr<RelayPort>> ports_ GUARDED_BY(mu_);
  absl::Time settles_at_ GUARDED_BY(mu_);
  absl::Time in_use_until_ GUARDED_BY(mu_) = absl::InfinitePast();
};

}  // namespace parley

#endif  // PARLEY_SERVER_RENDEZVOUS_RUN_RELAY_H_
