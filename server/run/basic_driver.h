// What drivers of runs share, whatever their machine is: sessions, watchers,
// time, the files of a run's folder, and the end.
#ifndef PARLEY_SERVER_RUN_BASIC_DRIVER_H_
#define PARLEY_SERVER_RUN_BASIC_DRIVER_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "common/base/clock.h"
#include "common/base/executor.h"
#include "common/base/log.h"
#include "common/base/mutex.h"
#include "common/report/metrics_log.h"
#include "common/report/run_warnings.h"
#include "parley/v1/run.pb.h"
#include "server/run/run_driver.h"
#include "server/run/run_events.h"
#include "server/run/run_log.h"
#include "server/run/status_board.h"
#include "server/run/work_lane.h"
#include "server/store/run_store.h"

namespace parley {

struct BasicDriverOptions {
  v1::RunConfig config = {};  // Validated, with its defaults and facts.
  std::string folder = "";    // If it is empty, no file is touched.
  bool resume = false;  // Continue the run in the folder, if there is one.
  std::string submitted_by = "";
  bool is_replay = false;  // It evaluates nothing, so it judges no results.

  // These are borrowed and must outlive the driver.
  Clock* clock = nullptr;
  Executor* control = nullptr;  // Steps the machine and runs the callbacks.
  Executor* work = nullptr;     // Aggregates, evaluates and writes files.

  // These run on the driver's sequence and must not block. `say` replaces the
  // log. `on_over` is called before clients learn of the end, `on_end` once all
  // files are written, and `on_dismissed` once no client is waited for.
  absl::AnyInvocable<void(LogLevel, const std::string&)> say = {};
  absl::AnyInvocable<void()> on_over = {};
  absl::AnyInvocable<void(const v1::RunStatus&)> on_end = {};
  absl::AnyInvocable<void()> on_dismissed = {};
};

// All of a driver runs on one sequence, which ends before the driver's members
// do: the destructor of a class that derives calls BeginClose, closes its own
// lanes and timers, and calls EndClose.
class BasicDriver : public RunDriver {
 public:
  void Start() override;
  void Stop(const std::string& reason) override;
  void Suspend(const std::string& reason) override;
  void NoteMisfit(const std::string& client, const absl::Status& why) override;
  // Blocks until the run is over and all is written; the final status. Not from
  // a thread of the executors.
  v1::RunStatus Wait();

  uint64_t Watch(StatusCallback on_change) override;
  void HurryChange() override;
  // After it returns the callback is not running and is not called again.
  void Unwatch(uint64_t id) { board_.Remove(id); }

  SessionId OpenSession(PeerIdentity peer,
                        std::shared_ptr<SessionSink> sink) override;
  void Receive(SessionId session, v1::ClientMessage message) override;
  void CloseSession(SessionId session, const absl::Status& why) override;
  // By default, both refuse the transfer.
  void OpenDownload(const v1::DownloadRequest& request, DownloadReady ready,
                    BreakOff break_off) override;
  void OpenUpload(const v1::TransferHeader& header, UploadReady ready,
                  BreakOff break_off) override;

 protected:
  // `store` is null for a run without a folder.
  BasicDriver(BasicDriverOptions options, std::unique_ptr<RunStore> store);
  void BeginClose() { closing_ = true; }
  void EndClose();
  // From now on the driver ignores all calls and tells nobody anything. Its
  // sessions stay open, for another driver to take over.
  void Detach();
  absl::Status OpenFiles();
  absl::Status KeepExported(v1::Model* model);

  const v1::RunConfig& config() const { return options_.config; }
  const std::string& folder() const { return options_.folder; }
  Clock* clock() const { return options_.clock; }
  RunStore* store() const { return store_.get(); }
  Sequence* sequence() const { return sequence_.get(); }

  void OnSequence(Closure f);  // from any thread

  // All below on the sequence.
  // Brings the machine what happened.
  virtual void Bring(RunEvent event) = 0;
  // Called once, after all that was posted before Start.
  virtual void OnStart() {}

  void Perform(effect::Send& e);
  void Perform(effect::EndSession& e);
  void Perform(effect::SetTimer& e);
  void Perform(effect::StatusChanged& e);
  void Perform(effect::Say& e) { Say(e.level, e.text); }
  void Perform(effect::EndRun& e);  // For a run without files of its own.
  void Perform(effect::Dismissed& e);
  void Say(LogLevel level, const std::string& text);

  // A full disk fails no run. What there is no room for waits, and what comes
  // after it, each in its order; the run's kind sees to it that this is not
  // much by doing nothing new while awaits_room(). OnRoom is called when all is
  // written.
  void Append(const v1::JournalRecord& record);
  void SyncJournal();                      // with all that was appended
  void Append(const RoundReport& report);  // to metrics.jsonl
  // Removes the lines of the later rounds from it, which are run again.
  void DropRoundsAfter(int64_t round);
  // Has `write` done elsewhere, after all that came before it, and tells `done`
  // how it ended.
  void WriteFile(std::function<absl::Status()> write,
                 std::function<void(const absl::Status&)> done);
  // Replaces a file in the run's folder, if it has one, by way of WriteFile.
  void WriteResult(const std::string& file, std::string contents);
  bool awaits_room() const { return awaits_room_; }
  virtual void OnRoom() {}

  bool run_over() const { return run_over_; }
  double Seconds();                       // of the run so far
  void Fail(const absl::Status& status);  // a file cannot be written
  // For effect::EndRun, and what of the run's own is to be written in between.
  // Then the journal, the status file and the report are, and watchers told.
  // FinishEnd comes after the last WriteFile: what fails later would be missing
  // in what it writes.
  void BeginEnd(const effect::EndRun& e);
  // `unreported` are warnings that came after the last report of a round.
  void FinishEnd(Warnings unreported = {});

 private:
  struct FileWrite {
    std::function<absl::Status()> write;
    std::function<void(const absl::Status&)> done;
  };

  template <typename Log, typename Entry>
  void AppendTo(Log* log, const Entry& entry);
  // Where the status says that the disk is full: tries again later.
  bool AwaitRoom(const absl::Status& status);
  void TryAgain();
  void WriteNext();
  void EndAwaitRoom();  // unless there is more to write

  v1::RunStatus Status();
  v1::RunStatus ShownStatus();  // with what it waits for
  void TellWatchers();
  void RecordEnd();
  absl::Status WriteEnd(v1::RunStatus& status, const Warnings& unreported);
  void TellEnd();
  void TellDismissed();
  // Returns the seconds of this start in which the run was not stalled.
  double WorkSeconds();

  BasicDriverOptions options_;
  const std::unique_ptr<RunStore> store_;  // null without a folder
  std::unique_ptr<MetricsLog> metrics_;    // null without a folder
  std::optional<RunLog> log_;              // none without a folder
  const int64_t rounds_before_;            // of earlier starts
  const absl::Duration elapsed_before_;    // that those took
  const absl::Time started_;               // this time
  StatusBoard board_;
  // On the sequence only; never empty.
  std::optional<RunWarnings> warnings_{options_.config};
  std::atomic<SessionId> last_session_ = 0;
  std::atomic<bool> closing_ = false;

  // On the sequence only, down to mu_.
  absl::flat_hash_map<SessionId, std::shared_ptr<SessionSink>> sessions_;
  // What was to be appended before there was room, and the files to write, the
  // first of which may be under way.
  std::deque<std::function<absl::Status()>> unwritten_;
  std::deque<FileWrite> writes_;
  bool writing_ = false;
  bool awaits_room_ = false;
  bool syncing_ = false;   // the journal
  bool unsynced_ = false;  // a record came since that began
  absl::Status failure_;
  v1::RunStatus status_;  // the latest; final once run_over_
  int64_t rounds_over_ = 0;
  double over_at_ = 0;          // WorkSeconds() when the last of them was
  double stalled_seconds_ = 0;  // Spent waiting for clients, before status_at_.
  double status_at_ = absl::ToDoubleSeconds(elapsed_before_);  // In Seconds().
  uint64_t bytes_up_before_ = 0, bytes_down_before_ = 0;  // In earlier starts.
  bool run_over_ = false;
  bool finished_ = false;  // and all is written
  bool end_told_ = false;
  bool dismissed_ = false;  // all clients
  absl::Time told_at_ = absl::InfinitePast();

  Mutex mu_;
  CondVar changed_;
  bool ended_ GUARDED_BY(mu_) = false;

  std::unique_ptr<Sequence> sequence_;
  WorkLane files_;
  SequenceTimer machine_timer_;
  SequenceTimer watch_timer_;
  SequenceTimer room_timer_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_BASIC_DRIVER_H_
