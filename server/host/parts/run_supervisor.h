// Takes each run from its start, through its survey, to its end.
#ifndef PARLEY_SERVER_HOST_PARTS_RUN_SUPERVISOR_H_
#define PARLEY_SERVER_HOST_PARTS_RUN_SUPERVISOR_H_

#include <functional>
#include <memory>
#include <string>

#include "server/host/parts/host_options.h"
#include "server/host/parts/host_sequences.h"
#include "server/host/parts/session_router.h"
#include "server/host/parts/status_publisher.h"
#include "server/round/round_events.h"

namespace parley {

struct FederatedRunOptions;

// Makes, replaces and destroys the runs' drivers, and copies what they report
// to the runs' records. It does not decide when a run starts.
//
// All methods take the host's mutex. Stop and Suspend may be called from any
// thread. The others block, and belong on the setup sequence if there is a
// queue. All pointers are borrowed. Drivers call the supervisor, so call
// DestroyDrivers for each run before destroying it.
class RunSupervisor {
 public:
  // Called on the setup sequence, without the mutex.
  class QueueListener {
   public:
    virtual ~QueueListener() = default;
    // A queued run was stopped. The listener must call End.
    virtual void OnCancelled(const RunPtr& run, v1::RunStatus status) = 0;
    // A run has become stuck, or is no longer stuck.
    virtual void OnStuckChanged() = 0;
    // A run's driver has finished, and End has returned `status`.
    virtual void OnEnded(const v1::RunStatus& status) = 0;
    virtual void OnFolderUnlocked() = 0;
  };

  RunSupervisor(RunHostOptions* options, Mutex* mu, RunTable* runs,
                SessionRouter* router, StatusPublisher* publisher,
                HostSequences* sequences)
      : options_(options),
        mu_(mu),
        runs_(runs),
        router_(router),
        publisher_(publisher),
        sequences_(sequences) {}

  // A host with a queue calls this before any other method.
  void SetQueueListener(QueueListener* listener) { listener_ = listener; }

  // Gives the run a driver, which takes its configuration. Returns the errors
  // of AssembleFederatedRun.
  absl::Status Prepare(const RunPtr& run);
  // Writes `address` to the run's folder, and starts its driver. It can be
  // repeated if it returns an error of the file system.
  absl::Status Launch(const RunPtr& run, const std::string& address);
  // These are as in RunHost.
  absl::StatusOr<std::string> Stop(const std::string& name,
                                   const std::string& reason);
  void Suspend(const std::string& reason);
  // Marks the run as ended. Returns its final status, with its times.
  v1::RunStatus End(const RunPtr& run, v1::RunStatus status);
  // Unlocks the run's folder.
  void DestroyDrivers(HostedRun& run);

 private:
  // Returns the driver of what precedes the run's rounds, or else of the run
  // itself. `surveyed` is the result of its survey, or null.
  absl::StatusOr<std::unique_ptr<RunDriver>> MakeDriver(
      HostedRun* run, v1::RunConfig config, const effect::HandOver* surveyed);
  // Replaces the driver of a completed survey by that of the run itself.
  void HandOver(const RunPtr& run, const effect::HandOver& surveyed);
  void StopDriver(HostedRun& run, std::function<void(RunDriver&)> stop)
      REQUIRES(mu_);
  FederatedRunOptions DriverOptions(HostedRun* run);
  void WatchDriver(RunDriver& driver, HostedRun* run);
  void OnStatus(HostedRun* run, const v1::RunStatus& status);

  RunHostOptions* const options_;
  Mutex* const mu_;
  RunTable* const runs_ ABSL_PT_GUARDED_BY(mu_);
  SessionRouter* const router_ ABSL_PT_GUARDED_BY(mu_);
  StatusPublisher* const publisher_;
  HostSequences* const sequences_;
  QueueListener* listener_ = nullptr;  // Null without a queue.
};

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_PARTS_RUN_SUPERVISOR_H_
