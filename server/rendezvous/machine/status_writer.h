// Reports a gossip run's status as it changes, and logs what it waits for.
#ifndef PARLEY_SERVER_RENDEZVOUS_MACHINE_STATUS_WRITER_H_
#define PARLEY_SERVER_RENDEZVOUS_MACHINE_STATUS_WRITER_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <tuple>

#include "server/rendezvous/machine/membership_keeper.h"
#include "server/rendezvous/machine/run_state.h"

namespace parley::rendezvous_parts {

class StatusWriter {
 public:
  StatusWriter(RunState* state, const MembershipKeeper* keeper)
      : state_(*state), keeper_(*keeper) {}

  // Shows a peer's notice if it explains why the run waits.
  void OnNotice(const std::string& name, const v1::SiteNotice& notice);
  // Reports a new state at once, and other changes at most every 100 ms.
  void Report();
  // If nothing has changed for 10 s, logs what the run waits for, and returns
  // true.
  bool ReportWaiting();
  std::string WaitsFor() const;
  // Once a run has begun, its peers may go on without the coordinator, so it
  // does not matter whether the clients that come fit it.
  bool NobodyFits() const;
  absl::Time wake_at() const;

 private:
  v1::RunStatus Status() const;

  RunState& state_;
  const MembershipKeeper& keeper_;
  // The state and the round, and the peers that are done, ready, registered and
  // lost.
  std::tuple<v1::RunState, int64_t, int, int, size_t, int> position_;
  std::string pause_;
  std::string unfit_;  // Why no client fits, or empty if some may.
  std::string holds_;  // As Misfits::Explain, until the run begins.
  std::string waits_for_;
  // Whether the run is being stopped, and whether it steps aside.
  std::tuple<bool, bool> flags_;
  bool outdated_ = false;
  absl::Time reported_at_ = absl::InfinitePast();
  absl::Time changed_at_ = absl::InfinitePast();  // Or said what it waits for.
};

}  // namespace parley::rendezvous_parts

#endif  // PARLEY_SERVER_RENDEZVOUS_MACHINE_STATUS_WRITER_H_
