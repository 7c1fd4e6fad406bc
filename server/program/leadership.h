// A coordinator's wait as a standby, and its time as the leader of a folder.
#ifndef PARLEY_SERVER_PROGRAM_LEADERSHIP_H_
#define PARLEY_SERVER_PROGRAM_LEADERSHIP_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/notification.h"
#include "common/base/executor.h"
#include "common/base/service_manager.h"
#include "common/base/stop_signals.h"
#include "common/files/fence.h"
#include "common/files/file_io.h"
#include "server/program/election.h"
#include "server/program/watchdog.h"

namespace parley {

// Holds the folder's Fence, and renews the election on a thread of its own. If
// either is lost, or if the watchdog finds work that hangs, the process exits
// at once and writes nothing more. Use it on one thread, and destroy it after
// all that writes to the folder.
class Leadership {
 public:
  // Blocks until this process leads and no earlier coordinator can change the
  // folder. Returns null if a signal ends the wait, or if the leader has ended
  // its run for good. `manager` must outlive the result. A predecessor on this
  // machine is killed if one of `addresses` is not free to listen on.
  static absl::StatusOr<std::unique_ptr<Leadership>> Await(
      const std::string& folder, std::unique_ptr<Election> election,
      StopSignals& signals, ServiceManager* manager,
      const std::vector<std::string>& addresses);

  ~Leadership();

  // It already watches all writes to files, and the thread that called Await
  // except between OnServing and OnStopping.
  Watchdog* watchdog() { return &watchdog_; }

  // Leaves the service manager's watchdog to the caller from now on.
  void OnServing() {
    starting_ = false;
    caller_.reset();
  }
  void OnStopping() {
    caller_.emplace(&watchdog_, Watchdog::kLong, "the shutdown");
  }

  // Tells the standbys to exit instead of resuming the run.
  absl::Status DismissStandbys() const;

 private:
  Leadership(std::string folder, std::unique_ptr<Election> election,
             ServiceManager* manager);

  // Returns what this process has to wait for, or nothing once it leads.
  absl::StatusOr<std::string> TryToLead();
  absl::Status DetachPredecessor() const;
  void KeepLeading();
  void KeepWatching();

  const std::string folder_;
  const std::unique_ptr<Election> election_;
  const std::unique_ptr<Clock> clock_ = MakeRealClock();
  Watchdog watchdog_;
  std::optional<Watchdog::Scope> caller_;
  std::unique_ptr<Disk> disk_;
  std::unique_ptr<Candidacy> candidacy_;
  std::unique_ptr<Fence> fence_;
  absl::Time next_renewal_;
  int64_t ended_before_ = 0;  // The term that had ended its run at the start.
  std::atomic<bool> starting_ = true;
  absl::Notification done_;
  ThreadPool beat_thread_{1};
  ServiceBeat beat_;
  ThreadPool threads_{2};  // They renew and watch, and are joined first.
};

}  // namespace parley

#endif  // PARLEY_SERVER_PROGRAM_LEADERSHIP_H_
