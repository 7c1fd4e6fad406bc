// Shows the status of a host's runs to those who watch or poll it.
#ifndef PARLEY_SERVER_HOST_PARTS_STATUS_PUBLISHER_H_
#define PARLEY_SERVER_HOST_PARTS_STATUS_PUBLISHER_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "common/base/executor.h"
#include "common/base/mutex.h"
#include "server/host/parts/run_table.h"

namespace parley {

// Thread-safe. Calls watchers on `control`, without a lock. All pointers are
// borrowed, and `control` must be idle when the publisher is destroyed.
class StatusPublisher {
 public:
  StatusPublisher(Mutex* mu, const RunTable* runs, Clock* clock,
                  Sequence* control)
      : mu_(mu), runs_(runs), clock_(clock), control_(control) {}

  // These are as in RunAdmin and LiveSource, and take the host's mutex.
  absl::StatusOr<uint64_t> Watch(const std::string& name,
                                 StatusCallback on_change);
  void Unwatch(uint64_t id);
  std::vector<v1::RunStatus> Runs();
  uint64_t AwaitChange(uint64_t seen,
                       std::chrono::steady_clock::time_point deadline);

  // The rest may be called while the host's mutex is held. This wakes the
  // callers of AwaitChange.
  void NotifyPollers();
  // Sends the status that the run has by then, unless it has ended.
  void NotifyWatchers(RunPtr run);
  void SendFinalStatus(RunPtr run, v1::RunStatus status);

 private:
  // Returns the run's status with its place in the queue and its current times.
  v1::RunStatus ShownStatus(const HostedRun& run) REQUIRES(mu_);

  Mutex* const mu_;
  const RunTable* const runs_ ABSL_PT_GUARDED_BY(mu_);
  Clock* const clock_;
  Sequence* const control_;
  uint64_t last_watch_ GUARDED_BY(mu_) = 0;
  // The run of each watch, and the watch's id among that run's watchers.
  std::map<uint64_t, std::pair<RunPtr, uint64_t>> watches_ GUARDED_BY(mu_);

  Mutex version_mu_;  // No other lock is taken while it is held.
  CondVar version_changed_;
  uint64_t version_ GUARDED_BY(version_mu_) = 1;
};

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_PARTS_STATUS_PUBLISHER_H_
