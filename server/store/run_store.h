// A run's folder, as the one coordinator that runs in it keeps it.
#ifndef PARLEY_SERVER_STORE_RUN_STORE_H_
#define PARLEY_SERVER_STORE_RUN_STORE_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "common/config/run_text.h"
#include "common/files/file_io.h"
#include "parley/v1/journal.pb.h"
#include "parley/v1/run.pb.h"
#include "server/store/checkpoint.h"
#include "server/store/journal.h"
#include "server/store/recorded_run.h"

namespace parley {

inline constexpr char kJournalFile[] = "journal";
inline constexpr char kExportedFile[] = "model.onnx";  // of model.exported
inline constexpr char kModelFile[] = "model.safetensors";
inline constexpr char kStatusFile[] = "status.json";
inline constexpr char kAddressFile[] = "address";

// Locks the folder while it lives. Calls come from one thread at a time, but
// for Sync and WriteCheckpoint, which may run beside Append.
class RunStore {
 public:
  struct Options {
    std::string folder;    // made where it is missing
    v1::RunConfig config;  // filled
    bool resume = false;   // go on with the run that is in the folder, if any
    bool durable = true;   // false: a power failure may cost it
  };

  // FailedPrecondition: another coordinator runs in the folder; or resume, and
  // the folder's run was made from another configuration (stop, limits,
  // checkpoints, cohort.min and cohort.too_few may differ). AlreadyExists: it
  // has a run, and no resume. Any code of the file system. Until it is clear
  // that the run goes on here nothing is changed; then damaged files get
  // another name, with a word in the log.
  static absl::StatusOr<std::unique_ptr<RunStore>> Open(Options options);
  RunStore(const RunStore&) = delete;
  RunStore& operator=(const RunStore&) = delete;

  uint64_t term() const { return term_; }  // of this start
  // Drawn when the run was begun; not 0.
  uint64_t run_id() const { return run_id_; }
  // The id of the run's first start. Unlike run_id, it also outlasts the survey
  // and restarts before round 1, so sites bind their approvals to it.
  uint64_t first_run_id() const { return first_run_id_; }
  // Rounds of the checkpoint to start from, of a gossip run those that were
  // told; 0: none.
  int64_t committed_rounds() const { return committed_rounds_; }
  // That they took, by metrics.jsonl; 0 where it is not there.
  absl::Duration elapsed() const { return elapsed_; }
  // Later rounds, as they were opened before this start.
  const std::map<int64_t, v1::RoundOpened>& opened() const { return opened_; }
  // RoundCommitted.next_values of the last of them.
  const std::map<std::string, double>& next_values() const {
    return next_values_;
  }
  // Why the run in the folder had finished, by its journal; empty: it had not,
  // or is to go on, for its file has another `stop` now.
  const std::string& finished() const { return finished_; }
  // Whether the run file has another `stop` than at the run's previous start.
  bool stop_changed() const { return stop_changed_; }
  // Which clients had which parts of data.train.
  const PartHolders& parts() const { return parts_; }
  // Of a gossip run, whose rounds are those of metrics.jsonl: the peers go on
  // with theirs whatever becomes of the coordinator.
  const std::optional<v1::Membership>& membership() const {
    return membership_;
  }
  // That checkpoint; null: none. Given once.
  std::unique_ptr<CheckpointReader> TakeCheckpoint() {
    return std::move(checkpoint_);
  }

  // Lets another store open the folder while this one still exists.
  void Unlock() { lock_.reset(); }

  bool durable() const { return options_.durable; }
  std::string Path(absl::string_view file) const;

  absl::Status Append(const v1::JournalRecord& record) {
    return journal_->Append(record);
  }
  // The record that this coordinator takes the run up.
  absl::Status AppendOpened();
  absl::Status Sync() {
    return options_.durable ? journal_->Sync() : absl::OkStatus();
  }
  // The journal and the metrics.
  absl::Status SyncAll();

  // After both are on the disk. `head` without `opened`. Removes checkpoints
  // beyond checkpoints.keep.
  absl::Status WriteCheckpoint(v1::Checkpoint head,
                               absl::Span<const CheckpointSection> sections);

 private:
  RunStore(Options options, std::unique_ptr<FolderLock> lock)
      : options_(std::move(options)), lock_(std::move(lock)) {}
  // Finds out where to begin.
  absl::Status TakeUp();
  // The latest one that is whole. `damaged`: those after it, by path.
  absl::Status FindCheckpoint(std::map<std::string, absl::Status>* damaged);
  // Whether the run in the folder is to go on, and with this run file.
  absl::Status MayGoOn(const v1::RunOpened* opened) const;
  absl::Status OpenJournal(const absl::StatusOr<RunOutline>& run);
  // Drops the rounds that will be run again; with `lost`, from a copy.
  absl::Status CutMetrics(bool lost);
  v1::RunOpened Opened() const;

  const Options options_;
  std::unique_ptr<FolderLock> lock_;
  std::unique_ptr<Journal> journal_;
  uint64_t term_ = 1;
  uint64_t run_id_ = 0;
  uint64_t first_run_id_ = 0;
  int64_t committed_rounds_ = 0;
  absl::Duration elapsed_;
  std::map<int64_t, v1::RoundOpened> opened_;
  std::map<std::string, double> next_values_;
  std::string finished_;
  bool stop_changed_ = false;
  PartHolders parts_;
  std::optional<v1::Membership> membership_;
  std::unique_ptr<CheckpointReader> checkpoint_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_STORE_RUN_STORE_H_
