// Plays devices that exist only while they are checked in.
#ifndef PARLEY_TOOLS_SIM_SIMULATED_FLEET_H_
#define PARLEY_TOOLS_SIM_SIMULATED_FLEET_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <queue>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/session/session_driver.h"
#include "common/base/random.h"
#include "parley/v1/run.pb.h"
#include "server/run/coordinator.h"
#include "tools/sim/availability.h"
#include "tools/sim/in_process_transport.h"
#include "tools/sim/world.h"

namespace parley {

// Each check-in is a new session, like a start of `parley-client --once`, but
// it keeps no state. An absent device is only the time at which it is due. Use
// it on the thread of the world.
class SimulatedFleet {
 public:
  struct Options {
    World* world;
    Coordinator* coordinator;
    const v1::RunConfig* config;
    DeviceBehaviour behaviour;
    // Completes the options, and makes the session of that device.
    std::function<absl::StatusOr<std::unique_ptr<SessionDriver>>(
        int64_t device, SessionDriverOptions&&, CoordinatorTransport*)>
        make_session;
    // Called if a session fails, or if no device has been selected for days.
    std::function<void(const absl::Status&)> on_error;
  };

  explicit SimulatedFleet(Options options);

  // The devices first check in at random within cohort.check_in_seconds.
  void Start(const std::vector<int64_t>& devices);
  // Stops the sessions, which end soon, and starts no others.
  void Stop();

  bool has_sessions() const { return !present_.empty(); }

 private:
  struct Present : LinkFaults {
    bool BreakSession() override { return vanished; }

    bool vanished = false;
    absl::Duration absence;
    TimerId vanishes = 0;
    absl::Time vanishes_at = absl::InfiniteFuture();
    std::unique_ptr<InProcessTransport> transport;
    std::unique_ptr<SessionDriver> session;
  };
  using Due = std::pair<absl::Time, int64_t>;

  DailyWindow WindowOf(int64_t device) const;
  void Schedule(int64_t device, absl::Time earliest);
  void SetTimer();
  void CheckIn(int64_t device);
  void VanishAt(Present& present, absl::Time when);
  void OnDone(int64_t device, const absl::Status& status);

  const Options options_;
  World& world_;
  const absl::Duration longest_;
  Rng rng_;
  std::optional<std::vector<std::string>> features_;
  std::priority_queue<Due, std::vector<Due>, std::greater<>> due_;
  std::map<int64_t, Present> present_;
  TimerId timer_ = 0;
  absl::Time timer_at_ = absl::InfiniteFuture();
  absl::Time selected_at_ = absl::UnixEpoch();  // The latest selection.
  uint64_t incarnations_ = 0;
  bool stopped_ = false;
};

}  // namespace parley

#endif  // PARLEY_TOOLS_SIM_SIMULATED_FLEET_H_
