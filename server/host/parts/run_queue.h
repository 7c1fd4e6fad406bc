// Adds runs to a host's queue and removes them, in memory and on disk.
#ifndef PARLEY_SERVER_HOST_PARTS_RUN_QUEUE_H_
#define PARLEY_SERVER_HOST_PARTS_RUN_QUEUE_H_

#include <memory>
#include <string>
#include <utility>

#include "server/access/run_viewer.h"
#include "server/host/parts/host_options.h"
#include "server/host/parts/host_sequences.h"
#include "server/host/parts/session_router.h"
#include "server/host/parts/status_publisher.h"
#include "server/host/queue_folder.h"

namespace parley {

// Owns the queue's folder, and keeps it in step with the table of runs. The
// pointers are borrowed.
//
// Call Restore first. The later calls belong on the setup sequence, so that a
// submission and a removal never overlap; only FolderOf is thread-safe. They
// block on the disk, and take the host's mutex only between such work.
class RunQueue {
 public:
  static constexpr int kMaxQueued = 1000;

  RunQueue(std::unique_ptr<QueueFolder> folder, RunHostOptions* options,
           Mutex* mu, RunTable* runs, const SessionRouter* router,
           StatusPublisher* publisher, HostSequences* sequences)
      : folder_(std::move(folder)),
        options_(options),
        mu_(mu),
        runs_(runs),
        router_(router),
        publisher_(publisher),
        sequences_(sequences) {}

  // Fills the table from the folder. Returns the errors of QueueFolder.
  absl::Status Restore();
  // These two fail as described in RunAdmin.
  absl::StatusOr<v1::SubmitReply> Submit(const RunViewer& submitter,
                                         const v1::SubmitRequest& request);
  absl::StatusOr<RemovedRun> Remove(const std::string& name);
  // Applies RunHostOptions::keep_runs.
  void RemoveExpired();

  // These two log their errors, and retry while the disk is full. Compact drops
  // the ended runs from the file `queue`.
  void Compact();
  // Writes the final status of a run that has never started.
  void WriteEnd(const v1::RunStatus& status);

  std::string FolderOf(const std::string& name) const {
    return folder_->FolderOf(name);
  }

 private:
  absl::Status CheckCanSubmit();
  absl::StatusOr<v1::SubmitReply> Resume(const std::string& name);
  v1::SubmitReply Enqueue(const RunPtr& run);
  // By default, a run on a data set expects all connected sites that offer it.
  void ExpectSitesWithDataset(v1::RunConfig& config);
  // A federated run takes all sites that are there, and so does a gossip run.
  // Returns their number if it exceeds the run's peers, or else 0.
  int32_t ConnectedPeersAboveMin(const WrittenRun& run);
  // Writes the file `queue`, with the run `added` last unless that is empty.
  absl::Status Save(const std::string& added = "");

  const std::unique_ptr<QueueFolder> folder_;
  RunHostOptions* const options_;
  Mutex* const mu_;
  RunTable* const runs_ ABSL_PT_GUARDED_BY(mu_);
  const SessionRouter* const router_ ABSL_PT_GUARDED_BY(mu_);
  StatusPublisher* const publisher_;
  HostSequences* const sequences_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_PARTS_RUN_QUEUE_H_
