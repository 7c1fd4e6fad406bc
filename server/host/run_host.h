// Serves a queue of runs, or a single run, behind one port.
#ifndef PARLEY_SERVER_HOST_RUN_HOST_H_
#define PARLEY_SERVER_HOST_RUN_HOST_H_

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/host/parts/host_options.h"
#include "server/host/parts/run_scheduler.h"
#include "server/host/run_admin.h"
#include "server/http/live_source.h"
#include "server/run/coordinator.h"

namespace parley {

// Owns and connects the classes in parts/, and passes each call to one of them.
//
// Call Create, then Host if there is no queue, then Start, and finally
// Shutdown. Transports must be gone, with all their sources and sinks, before
// the host is destroyed.
//
// Thread-safe. One mutex guards the table, its runs and the router, because a
// run's stage and its sessions change together. Drivers are called while it is
// held, as they only post work. Clients' sinks and watchers never are.
class RunHost final : public Coordinator, public RunAdmin, public LiveSource {
 public:
  static constexpr int kMaxQueued = RunQueue::kMaxQueued;

  // Restores the queue from its folder. Returns the errors of QueueFolder.
  static absl::StatusOr<std::unique_ptr<RunHost>> Create(
      RunHostOptions options);
  ~RunHost() override;

  // Gives a host without a queue its run, to which StateFacts has been applied.
  // Returns the errors of AssembleFederatedRun.
  absl::Status Host(v1::RunConfig config, const std::string& folder,
                    bool resume);

  // `address` is where clients find the host. Runs write it to their folders.
  absl::Status Start(const std::string& address);

  // Ends the run of a host without a queue as Stop does, but tells its clients
  // to look for the next coordinator.
  void Suspend(const std::string& reason) { supervisor_.Suspend(reason); }

  // Tells all clients to come back later, and starts no more runs. Active runs
  // are left for the next coordinator to resume. Calls `idle` on the setup
  // executor, after the work that is pending there.
  void Shutdown(const std::string& reason, Closure idle);

  SessionId OpenSession(PeerIdentity peer,
                        std::shared_ptr<SessionSink> sink) override;
  void Receive(SessionId session, v1::ClientMessage message) override;
  void CloseSession(SessionId session, const absl::Status& why) override;
  void OpenDownload(const v1::DownloadRequest& request, DownloadReady ready,
                    BreakOff break_off) override;
  void OpenUpload(const v1::TransferHeader& header, UploadReady ready,
                  BreakOff break_off) override;
  std::shared_ptr<RunRelay> FindRelay(const std::string& run) override;

  void Submit(v1::SubmitRequest request, SubmitDone done) override {
    SubmitAs(RunViewer::Operator(), std::move(request), std::move(done));
  }
  void SubmitAs(const RunViewer& submitter, v1::SubmitRequest request,
                SubmitDone done) override;
  void Remove(const std::string& run, RemoveDone done) override;
  absl::StatusOr<std::string> FolderOf(const std::string& run) override;
  absl::StatusOr<std::string> Stop(const std::string& run,
                                   const std::string& reason) override {
    return supervisor_.Stop(run, reason);
  }
  absl::StatusOr<uint64_t> Watch(const std::string& run,
                                 StatusCallback on_change) override {
    return publisher_.Watch(run, std::move(on_change));
  }
  void Unwatch(uint64_t id) override { publisher_.Unwatch(id); }
  std::vector<v1::RunStatus> Runs() override { return publisher_.Runs(); }
  uint64_t AwaitChange(
      uint64_t seen, std::chrono::steady_clock::time_point deadline) override {
    return publisher_.AwaitChange(seen, deadline);
  }

 private:
  RunHost(RunHostOptions options, std::unique_ptr<QueueFolder> folder);

  bool has_queue() const final { return options_.has_queue(); }
  void OnClosedByRun(SessionId session, const Guest* back);
  // Delivers the router's answers, and sets its timer again.
  void Deliver(Answers out);
  void OnTimer();
  // Returns a null driver if the task's run has none.
  std::pair<RunDriver*, DriverRef> DriverOf(const v1::TaskId& task);

  RunHostOptions options_;
  HostSequences sequences_;
  SequenceTimer timer_;
  Mutex mu_;
  RunTable runs_ GUARDED_BY(mu_);
  SessionRouter router_ GUARDED_BY(mu_);
  StatusPublisher publisher_;
  RunSupervisor supervisor_;
  // These two are null without a queue.
  std::unique_ptr<RunQueue> queue_;
  std::unique_ptr<RunScheduler> scheduler_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_RUN_HOST_H_
