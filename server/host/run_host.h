// Several runs behind one port, or one: brings each session and transfer to its
// run, and begins queued runs when it is their turn.
#ifndef PARLEY_SERVER_HOST_RUN_HOST_H_
#define PARLEY_SERVER_HOST_RUN_HOST_H_

#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/clock.h"
#include "common/base/executor.h"
#include "common/base/mutex.h"
#include "server/host/hosted_run.h"
#include "server/host/lobby.h"
#include "server/host/queue_folder.h"
#include "server/host/run_admin.h"
#include "server/http/live_source.h"
#include "server/round/round_events.h"
#include "server/run/coordinator.h"
#include "server/run/work_lane.h"
#include "server/strategies/strategy.h"

namespace parley {

class Bridge;

struct RunHostOptions {
  // Of the queue; empty: there is none, but one run, given by Host.
  std::string folder = "";
  int at_once = 1;          // runs
  int max_clients = 10000;  // that wait for a run
  // Deletes the queue's ended runs before the last so many (ExpiredRuns).
  std::optional<int64_t> keep_runs = std::nullopt;
  std::vector<CustomStrategy> strategies = {};
  Bridge* bridge = nullptr;  // As in FederatedRunOptions; null with a queue.

  // Borrowed; must outlive the host. All but `setup` as FederatedRunOptions has
  // them, shared by all runs. `setup` has a thread of its own: runs are read,
  // made and destroyed there, which blocks.
  Clock* clock = nullptr;
  Executor* control = nullptr;
  Executor* work = nullptr;
  Executor* setup = nullptr;

  // Called on `setup` when a run is over and all is written; may be null.
  // Without a queue its clients were told, too.
  absl::AnyInvocable<void(const v1::RunStatus&)> on_end = {};
  // Called on `setup` if a queued run cannot start; may be null.
  absl::AnyInvocable<void(const v1::RunStatus&)> on_unstartable = {};
  // Called on `setup` for each run that `keep_runs` deletes; may be null.
  absl::AnyInvocable<void(const std::string& run, const RemovedRun&)>
      on_expired = {};
};

// Create, Host or not, Start, let transports bring clients, Shutdown.
// Thread-safe. Transports must be gone, with all their sources and sinks,
// before it is destroyed.
//
// With a queue, a session waits in the lobby until it is known for which run it
// is: the one that its Register names, else the oldest that goes on, asks for
// such clients and is not among its except_runs. Without one all are the one
// run's from the start.
class RunHost final : public Coordinator, public RunAdmin, public LiveSource {
 public:
  static constexpr int kMaxQueued = 1000;
  static constexpr int kMaxOver = 1000;  // runs that it remembers
  // So many runs that no client fits may go on beside `at_once` others; a
  // client remembers about twice as many that it does not fit.
  static constexpr int kMaxUnfit = 16;

  // Takes up the queue in the folder. Errors as QueueFolder.
  static absl::StatusOr<std::unique_ptr<RunHost>> Create(
      RunHostOptions options);
  ~RunHost() override;

  // The run of a coordinator without a queue, its facts stated; before Start.
  // Errors as AssembleFederatedRun.
  absl::Status Host(v1::RunConfig config, const std::string& folder,
                    bool resume);

  // `address` is where clients find it; runs write it into their folders.
  absl::Status Start(const std::string& address);

  // Ends the run of a coordinator without a queue, as Stop does, but for now:
  // its clients are told to look for the next coordinator.
  void Suspend(const std::string& reason);

  // Tells all clients to come back later; runs that go on are left as they are,
  // to be resumed by the next coordinator, and none begins any more. Calls
  // `idle` on `setup`, once what is under way there is done.
  void Shutdown(const std::string& reason, Closure idle);

  SessionId OpenSession(PeerIdentity peer,
                        std::shared_ptr<SessionSink> sink) override;
  void Receive(SessionId session, v1::ClientMessage message) override;
  void CloseSession(SessionId session, const absl::Status& why) override;
  void OpenDownload(const v1::DownloadRequest& request, DownloadReady ready,
                    BreakOff break_off) override;
  void OpenUpload(const v1::TransferHeader& header, UploadReady ready,
                  BreakOff break_off) override;

  absl::StatusOr<uint64_t> Watch(const std::string& run,
                                 StatusCallback on_change) override;
  void Unwatch(uint64_t id) override;
  absl::StatusOr<std::string> Stop(const std::string& run,
                                   const std::string& reason) override;
  void Submit(v1::SubmitRequest request, SubmitDone done) override;
  void Remove(const std::string& run, RemoveDone done) override;
  absl::StatusOr<std::string> FolderOf(const std::string& run) override;
  // Of RunAdmin and of LiveSource.
  std::vector<v1::RunStatus> Runs() override;
  uint64_t AwaitChange(uint64_t seen,
                       std::chrono::steady_clock::time_point deadline) override;

 private:
  using RunPtr = std::shared_ptr<HostedRun>;
  using Stage = HostedRun::Stage;
  struct Routed {
    RunPtr run;
    SessionId id = 0;  // of the run's driver
    Guest guest;
  };

  RunHost(RunHostOptions options, std::unique_ptr<QueueFolder> queue);

  bool has_queue() const final { return queue_ != nullptr; }
  RunPtr MakeRun(v1::RunConfig config, std::string folder, bool resume,
                 const std::string& submitted_by = "") const;

  // run_host.cc: sessions and transfers
  // Brings a guest to its run; false: it has to wait.
  bool Place(SessionId id, Answers* out) REQUIRES(mu_);
  // Returns the run for a guest that names none, or null.
  RunPtr RunFor(const Guest& guest) REQUIRES(mu_);
  // Returns whether enough of the connected clients would take part in the run,
  // which may be stuck only because they are waiting in another one.
  bool CouldGather(const HostedRun& run) REQUIRES(mu_);
  // A client has only one session for runs that it has not joined. This makes
  // those in a stuck survey reconnect if another run can use them.
  void ReleaseFromStuckSurveys();
  void PlaceAll(Answers* out) REQUIRES(mu_);
  // Whether the run asks for the guest. Its driver hears where it has no other
  // client: it is then not to hold up the queue.
  bool Asks(HostedRun& run, const Guest& guest) REQUIRES(mu_);
  // Returns the number of connected clients that such a run asks for.
  int32_t CountAsked(const v1::Cohort& cohort, const std::string& dataset)
      REQUIRES(mu_);
  // If the run names a data set, tells its driver who offers other ones.
  void NoteOffers(HostedRun& run) REQUIRES(mu_);
  void Enter(SessionId id, Guest guest, const RunPtr& run) REQUIRES(mu_);
  void OnRunClosed(SessionId id, const Guest* back);
  RunPtr Find(const std::string& name) REQUIRES(mu_);
  std::pair<RunDriver*, DriverRef> DriverOf(const v1::TaskId& task);
  std::string WaitsFor(const Guest& guest) REQUIRES(mu_);
  void SetTimer();
  void OnTimer();

  // run_host_queue.cc: the runs; on setup_ where they block
  absl::StatusOr<v1::SubmitReply> Enqueue(const v1::SubmitRequest& request);
  // By default, a run on a data set expects all connected sites that offer it.
  void ExpectSitesWithDataset(v1::RunConfig& config);
  absl::Status SaveQueue(const std::string& added);
  void BeginNext();
  // Of a run that cannot begin for want of room: back into the queue.
  void Postpone(const RunPtr& run, v1::RunConfig config,
                const absl::Status& why);
  // Calls `f` on setup_ in a while, when there may be room on the disk.
  void AwaitRoom(Closure f);
  // Tries until there is room.
  void WriteEnd(const v1::RunStatus& status);
  void SaveShorterQueue();
  // Of the run's kind, or of its survey. `surveyed` is the survey's result.
  absl::StatusOr<std::unique_ptr<RunDriver>> DriverFor(
      const RunPtr& run, v1::RunConfig config,
      const effect::HandOver* surveyed = nullptr);
  // Replaces the driver of a completed survey by that of the run itself.
  void HandOver(const RunPtr& run, const effect::HandOver& surveyed);
  void StopDriver(HostedRun& run, std::function<void(RunDriver&)> stop)
      REQUIRES(mu_);
  absl::Status MakeDriver(const RunPtr& run);
  absl::Status Launch(const RunPtr& run);
  void OnOver(HostedRun* run);
  void End(const RunPtr& run, v1::RunStatus status);
  void EndUnbegun(const RunPtr& run, v1::RunStatus status);
  void Retire(const RunPtr& run);
  void Forget() REQUIRES(mu_);  // what has been over for long
  void OnSetup(Closure f);

  // run_host_removal.cc: on setup_, so no submission can come in between
  absl::StatusOr<RemovedRun> RemoveNow(const std::string& name);
  void RemoveExpired();

  // run_host_status.cc: what is told of them
  void OnStatus(HostedRun* run, const v1::RunStatus& status);
  void Tell(RunPtr run) REQUIRES(mu_);  // watchers, soon
  // The one that StatusRequest.run means.
  absl::StatusOr<RunPtr> Chosen(const std::string& name) REQUIRES(mu_);
  v1::RunStatus StatusOf(const HostedRun& run) REQUIRES(mu_);
  void Changed() REQUIRES(mu_);  // what Runs() tells

  RunHostOptions options_;
  const std::unique_ptr<QueueFolder> queue_;  // null without a queue

  Mutex mu_;
  std::string address_ GUARDED_BY(mu_);
  bool closed_ GUARDED_BY(mu_) = false;  // after Shutdown
  bool gone_ GUARDED_BY(mu_) = false;    // in the destructor
  std::deque<RunPtr> runs_ GUARDED_BY(mu_);
  CondVar changed_;  // of Runs()
  uint64_t version_ GUARDED_BY(mu_) = 1;
  SessionId last_session_ GUARDED_BY(mu_) = 0;
  Lobby lobby_ GUARDED_BY(mu_);
  std::map<SessionId, Routed> sessions_ GUARDED_BY(mu_);
  uint64_t last_watch_ GUARDED_BY(mu_) = 0;
  std::map<uint64_t, std::pair<RunPtr, uint64_t>> watches_ GUARDED_BY(mu_);

  std::unique_ptr<Sequence> sequence_;  // tells watchers and the lobby
  SequenceTimer timer_;
  SequenceTimer room_timer_;
  std::vector<Closure> awaiting_room_;  // on sequence_
  std::unique_ptr<Sequence> setup_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_RUN_HOST_H_
