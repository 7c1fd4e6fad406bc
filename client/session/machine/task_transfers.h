// A task's downloads and uploads: detects stalls and proxies' refusals, and
// decides whether and when to retry.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_TASK_TRANSFERS_H_
#define PARLEY_CLIENT_SESSION_MACHINE_TASK_TRANSFERS_H_

#include <cstdint>
#include <optional>
#include <string>

#include "client/session/machine/coordinator_link.h"
#include "common/wire/proxy_refusal.h"

namespace parley::session_internal {

// Runs at most one transfer at a time. It only schedules a retry; the owner
// performs it once retry_is_due().
class TaskTransfers {
 public:
  // A task fails once a proxy has refused its transfer this often without any
  // progress, so that the run can report the reason and go on without it.
  static constexpr int kMaxRefusals = 3;

  struct Outcome {
    enum Kind {
      kSucceeded,
      kInterrupted,  // A retry or the coordinator's verdict follows.
      kAbandoned,    // The coordinator does not want the transfer.
      kFailed,       // The task fails for `reason`, which may be made public.
    } kind;
    std::string reason = {};
  };

  TaskTransfers(StepContext* step, const JoinedRun* run, CoordinatorLink* link)
      : step_(step), run_(run), link_(link) {}

  // Forgets the failures of the previous task.
  void OnNewTask() { attempts_ = {}; }
  void StartDownload(const v1::TaskId& task);
  void StartUpload(const v1::TaskId& task, uint64_t offset);
  // Stops the transfer, if there is one, and cancels the retry.
  void Stop();
  void CancelRetry() { retry_at_ = absl::InfiniteFuture(); }
  // As Stop, but counts an upload as cut off.
  void OnDisconnected();
  // Withdraws the notice about refused uploads, if there is one.
  void OnUploadAccepted() { ClearNotice(/*download=*/false); }

  bool IsCurrent(uint64_t transfer) const {
    return current_ != 0 && transfer == current_;
  }
  // Handles the end of the current transfer. `task` names the task in the log.
  Outcome OnEnded(const absl::Status& status, const std::string& task);
  // Records the progress of the current transfer. If it has stalled, stops it
  // and returns an error, which the caller must pass to OnEnded.
  absl::Status OnMoved(uint64_t chunks);

  // Asks the driver for the transfer's progress, if that is due.
  void Poll();
  bool retry_is_due() const { return step_->now() >= retry_at_; }
  absl::Time wake_at() const;

 private:
  struct Attempts {
    int failures = 0;  // Since the last successful transfer.
    // Transfers that a proxy has refused, and uploads that have lost their
    // connection, since the last progress.
    int refusals = 0, cut_uploads = 0;
    uint64_t uploaded = 0;  // The highest offset that was granted.
  };

  void Begin(bool download);
  Outcome OnRefused(const ProxyRefusal& refusal, const std::string& task);
  Outcome RetryLater(const std::string& failure);
  void CountCutUpload();
  void SetNotice(absl::string_view text);
  void ClearNotice(bool download);
  absl::Duration StallTimeout() const;

  StepContext* const step_;
  const JoinedRun* const run_;
  CoordinatorLink* const link_;

  uint64_t last_number_ = 0;
  uint64_t current_ = 0;  // Is 0 if no transfer is under way.
  bool is_download_ = false;
  std::optional<uint64_t> chunks_;  // The count that was last reported.
  absl::Time moved_at_;             // When that count was first reported.
  absl::Time next_check_;

  Attempts attempts_;
  absl::Time retry_at_ = absl::InfiniteFuture();
  bool notice_is_of_download_ = false;
};

}  // namespace parley::session_internal

#endif  // PARLEY_CLIENT_SESSION_MACHINE_TASK_TRANSFERS_H_
