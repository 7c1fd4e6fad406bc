// Starts the runs of a queue when it is their turn.
#ifndef PARLEY_SERVER_HOST_PARTS_RUN_SCHEDULER_H_
#define PARLEY_SERVER_HOST_PARTS_RUN_SCHEDULER_H_

#include <string>

#include "server/host/parts/run_queue.h"
#include "server/host/parts/run_supervisor.h"

namespace parley {

// Decides which run starts next, and deals with runs that cannot start. No run
// starts before Start, or after the table is closed.
//
// All methods are called on the setup sequence, and take the host's mutex. The
// pointers are borrowed.
class RunScheduler final : public RunSupervisor::QueueListener {
 public:
  // So many stuck runs may be active in addition to RunHostOptions::at_once. A
  // client remembers about twice as many runs that it does not fit.
  static constexpr int kMaxStuck = 16;

  RunScheduler(RunHostOptions* options, Mutex* mu, const RunTable* runs,
               SessionRouter* router, StatusPublisher* publisher,
               HostSequences* sequences, RunSupervisor* supervisor,
               RunQueue* queue)
      : options_(options),
        mu_(mu),
        runs_(runs),
        router_(router),
        publisher_(publisher),
        sequences_(sequences),
        supervisor_(supervisor),
        queue_(queue) {}

  // `address` is as in RunHost::Start.
  void Start(const std::string& address);
  void StartDueRuns();
  // Applies SessionRouter::LeaveStuckSurveys.
  void ReassignClients();

  void OnCancelled(const RunPtr& run, v1::RunStatus status) override;
  void OnStuckChanged() override;
  void OnEnded(const v1::RunStatus& status) override;
  void OnFolderUnlocked() override { queue_->RemoveExpired(); }

 private:
  // Returns the run that may start now, in the stage kStarting, or null.
  RunPtr TakeNext();
  // Puts a run back in the queue, because the disk is full.
  void Postpone(const RunPtr& run, const absl::Status& why);
  void Fail(const RunPtr& run, const absl::Status& why);
  void CleanUpAfter(const v1::RunStatus& ended);

  RunHostOptions* const options_;
  Mutex* const mu_;
  const RunTable* const runs_ ABSL_PT_GUARDED_BY(mu_);
  SessionRouter* const router_ ABSL_PT_GUARDED_BY(mu_);
  StatusPublisher* const publisher_;
  HostSequences* const sequences_;
  RunSupervisor* const supervisor_;
  RunQueue* const queue_;
  std::string address_;  // Empty before Start.
};

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_PARTS_RUN_SCHEDULER_H_
