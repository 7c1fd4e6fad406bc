// Takes a task from the coordinator's request, through download, work and
// upload, to TaskOver.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_TASK_RUNNER_H_
#define PARLEY_CLIENT_SESSION_MACHINE_TASK_RUNNER_H_

#include <cstdint>
#include <optional>
#include <string>

#include "client/session/machine/run_offer.h"
#include "client/session/machine/task_transfers.h"

namespace parley::session_internal {

// Holds at most one task, as a job. The job outlives a lost connection, and its
// result is kept until TaskOver, because the coordinator may ask for it again.
// Messages and events that concern any other job are ignored.
class TaskRunner {
 public:
  // The client leaves the run after this many tasks in a row have exceeded the
  // site's limits, because each of them costs as much as the site allows.
  static constexpr int kMaxOverLimit = 2;

  enum class Stage {
    kDownloading,
    kDownloaded,  // The job waits for the trainer to be made.
    kWorking,
    kComputed,  // The job has a result; the coordinator may not know yet.
    kUploading,
    kUploaded,  // The job waits for the verdict.
    kAccepted,
    kFailed,  // The driver holds none of the job's tensors.
  };

  TaskRunner(StepContext* step, const JoinedRun* run, CoordinatorLink* link,
             RunOffer* offer)
      : step_(step),
        run_(run),
        link_(link),
        offer_(offer),
        transfers_(step, run, link) {}

  // These messages require that the link is in kJoined.
  void OnTask(v1::Task task);
  void OnGrant(const v1::GrantUpload& grant);
  void OnVerdict(const v1::Verdict& verdict);
  void OnTaskOver(const v1::TaskOver& over);

  void OnTransferEnded(const session_event::TransferEnded& event);
  void OnTransferMoved(const session_event::TransferMoved& event);
  // Reports the result or the failure to the coordinator. Returns an error only
  // if the client must leave the run (see kMaxOverLimit).
  absl::Status OnWorked(session_event::Worked event);
  void SetProgress(std::optional<double> fraction) {
    if (job_) job_->fraction = fraction;
  }
  // Starts the work if both the model and the trainer are there.
  void MaybeStartWork();

  // Stops the transfer and keeps the job.
  void OnDisconnected();
  // Resumes the job, or drops it if `change` has made it useless.
  void OnJoined(JoinedRun::Change change);
  // Drops the job and any training ahead, without telling the coordinator.
  void Cancel();

  // Retries and checks transfers. Call it in every step in kJoined.
  void Poll();
  absl::Time wake_at() const { return transfers_.wake_at(); }
  // Returns the job's progress if it may be reported, or else a Heartbeat.
  v1::ClientMessage Heartbeat() const;
  // Returns what the job waits for, or "" if it is idle or needs the trainer.
  std::string Describe() const;

  bool has_job() const { return job_.has_value(); }
  // The number of the current or latest job.
  uint64_t job_number() const { return job_number_; }
  // Requires has_job().
  Stage stage() const { return job_->stage; }

 private:
  struct Job {
    v1::TaskId id;
    v1::Task work;  // WorkOf the task.
    Stage stage = Stage::kDownloading;
    // Is false for a job of an earlier term. Its result is sent only if the
    // current term asks for the same work.
    bool wanted = true;
    // The task was requested again, which may forbid chunks with the answer.
    bool without_chunks = false;
    bool masks_only = false;  // A range measurement has computed its result.
    bool open = false;        // The driver holds tensors for it.
    std::optional<double> fraction = {};
    v1::UpdateReady result = {};
    v1::TaskFailed failure = {};
  };

  bool IsCurrent(const v1::TaskId& id) const;
  bool IsReusable() const;
  bool MaybeReuse(const v1::Task& task);
  void StartJob(v1::Task task);
  void Resume();
  void EndTransfer(const absl::Status& status);
  void OnComputed(v1::UpdateReady result);
  void LogResult(const v1::UpdateReady& result);
  void MaybeSendAnswer();
  void Fail(const absl::Status& error);
  void ReleaseTensors();
  void DropJob();
  void MaybeTrainAhead();
  void CancelAhead();
  std::string JobName() const;  // For example, "training of round 3".

  StepContext* const step_;
  const JoinedRun* const run_;
  CoordinatorLink* const link_;
  RunOffer* const offer_;
  TaskTransfers transfers_;

  std::optional<Job> job_;
  uint64_t job_number_ = 0;
  int over_limit_ = 0;  // Tasks in a row.
  // The round whose result a secure sum has measured but not yet masked.
  std::optional<int64_t> measured_round_;
  std::optional<int64_t> logged_round_;  // LogResult has reported its start.
  int64_t ahead_round_ = 0;  // The round that is being trained ahead, or 0.
};

}  // namespace parley::session_internal

#endif  // PARLEY_CLIENT_SESSION_MACHINE_TASK_RUNNER_H_
