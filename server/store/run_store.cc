#include "server/store/run_store.h"

#include <google/protobuf/util/message_differencer.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/defaults.h"
#include "common/config/run_queries.h"
#include "common/features/run_gossip.h"
#include "common/report/metrics_log.h"
#include "parley/v1/admin.pb.h"
#include "server/store/movable_paths.h"
#include "server/store/recorded_run.h"

namespace parley {
namespace {

// What decides the numbers of a run: the rest may change when it is resumed. A
// field that an earlier release did not have is no difference.
v1::RunConfig Decisive(v1::RunConfig config) {
  FillDefaults(&config);
  const int64_t rounds = config.stop().rounds();
  config.clear_stop();
  // The noise was planned for this many rounds.
  if (config.privacy().has_dp()) config.mutable_stop()->set_rounds(rounds);
  config.clear_limits();
  config.clear_checkpoints();
  config.clear_tags();
  ClearNeutralGossipSettings(config);
  if (config.has_cohort()) {  // for whom it waits
    config.mutable_cohort()->clear_min();
    config.mutable_cohort()->clear_min_to_continue();
    config.mutable_cohort()->clear_expected();
    config.mutable_cohort()->clear_too_few();
    config.mutable_cohort()->clear_clients();
    config.mutable_cohort()->clear_label();
    if (ChecksIn(config)) config.mutable_cohort()->set_check_in_seconds(1);
    if (config.has_gossip()) config.clear_cohort();  // has no more
  }
  // Its hash says which file it is, wherever that lies.
  if (config.model().has_exported()) {
    config.mutable_model()->mutable_exported()->clear_path();
  }
  // Runs that began before there was a choice do not say these.
  if (config.model().has_custom()) {
    for (v1::TensorSpec& tensor : *config.mutable_model()
                                       ->mutable_custom()
                                       ->mutable_spec()
                                       ->mutable_tensors()) {
      if (tensor.merge() == v1::BUFFER) tensor.set_merge(v1::MEAN);
    }
  }
  if (!config.data().by_name()) config.mutable_data()->clear_by_name();
  if (!config.data().held_out_by_content()) {
    config.mutable_data()->clear_held_out_by_content();
  }
  return config;
}

void Remove(const std::string& path) {
  RemoveFile(path).IgnoreError();  // whoever looks for the file will see it
}

// Gives it another name, and says so.
absl::Status PutAway(const std::string& path, absl::string_view why) {
  PARLEY_ASSIGN_OR_RETURN(const std::string aside, SetAside(path));
  Remove(path);
  LogWarning(why, "; moved the file to ", aside);
  return absl::OkStatus();
}

// What a round left to the next one, by the journal.
std::map<std::string, double> ValuesAfter(int64_t round,
                                          const std::string& journal) {
  std::map<std::string, double> values;
  v1::JournalRecord record;
  // Without a journal there are none, which is what is returned.
  (void)ScanJournal(journal, [&](absl::string_view bytes) {
    if (KindOf(bytes) != v1::JournalRecord::kRoundCommitted ||
        !record.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ||
        record.round_committed().round() != round) {
      return;
    }
    values = {record.round_committed().next_values().begin(),
              record.round_committed().next_values().end()};
  });
  return values;
}

}  // namespace

absl::StatusOr<std::unique_ptr<RunStore>> RunStore::Open(Options options) {
  const std::string folder = options.folder;
  absl::StatusOr<std::unique_ptr<FolderLock>> lock = FolderLock::Take(folder);
  if (absl::IsFailedPrecondition(lock.status())) {
    return absl::FailedPreconditionError(absl::StrCat(
        "another coordinator is running in ", folder, " (",
        lock.status().message(),
        "): use another folder, or stop that coordinator with: parley stop ",
        folder));
  }
  PARLEY_RETURN_IF_ERROR(lock.status());
  auto store =
      absl::WrapUnique(new RunStore(std::move(options), *std::move(lock)));
  PARLEY_RETURN_IF_ERROR(store->TakeUp());
  return store;
}

std::string RunStore::Path(absl::string_view file) const {
  return absl::StrCat(options_.folder, "/", file);
}

absl::Status RunStore::TakeUp() {
  const absl::StatusOr<RunOutline> run = ReadRunOutline(options_.folder);
  if (!run.ok() && !absl::IsNotFound(run.status()) &&
      !absl::IsDataLoss(run.status())) {
    return run.status();
  }
  std::map<std::string, absl::Status> damaged;
  PARLEY_RETURN_IF_ERROR(FindCheckpoint(&damaged));
  const v1::RunOpened* opened = nullptr;
  if (checkpoint_ != nullptr && checkpoint_->head().has_opened()) {
    opened = &checkpoint_->head().opened();
  }
  if (run.ok()) {
    if (run->opened) opened = &*run->opened;
    membership_ = run->membership;
  }
  const bool begun = checkpoint_ != nullptr || !damaged.empty() ||
                     membership_.has_value() || (run.ok() && run->has_rounds);
  if (begun) {
    PARLEY_RETURN_IF_ERROR(MayGoOn(opened));
    if (opened != nullptr) run_id_ = opened->run_id();
  } else if (options_.resume && opened != nullptr &&
             options_.config.has_privacy() &&
             google::protobuf::util::MessageDifferencer::Equals(
                 Decisive(AfterMove(opened->config(), options_.config,
                                    options_.folder)),
                 Decisive(options_.config))) {
    // Clients may have charged a first round that the journal has lost.
    run_id_ = opened->run_id();
  }
  if (opened != nullptr) {
    term_ = opened->term() + 1;
    stop_changed_ = !google::protobuf::util::MessageDifferencer::Equals(
        opened->config().stop(), options_.config.stop());
  }
  if (checkpoint_ != nullptr) {
    term_ = std::max(term_, checkpoint_->head().term() + 1);
  }
  while (run_id_ == 0) {
    if (getentropy(&run_id_, sizeof(run_id_)) != 0) {
      return absl::ErrnoToStatus(errno, "cannot generate a random run ID");
    }
  }
  first_run_id_ =
      run.ok() && run->first_run_id != 0 ? run->first_run_id : run_id_;
  // A run that only describes has finished without rounds.
  if (options_.resume && !options_.config.has_model() && opened != nullptr &&
      run.ok() && run->ended &&
      run->ended->state() == v1::RunState_Name(v1::FINISHED) &&
      google::protobuf::util::MessageDifferencer::Equals(opened->config(),
                                                         Opened().config())) {
    finished_ = run->ended->reason();
  }
  if (begun && run.ok()) {
    PARLEY_ASSIGN_OR_RETURN(
        EarlierRounds rounds,
        ReadEarlierRounds(options_.folder, committed_rounds_));
    if (opened != nullptr && run->ended &&
        run->ended->state() == v1::RunState_Name(v1::FINISHED) &&
        rounds.last > 0 && rounds.last == committed_rounds_ && !stop_changed_) {
      finished_ = run->ended->reason();
    }
    opened_ = std::move(rounds.opened);
    for (const auto& [client, part] : rounds.parts) parts_.Give(client, part);
  }
  if (checkpoint_ != nullptr && (!run.ok() || run->health.damaged_bytes > 0)) {
    for (const v1::PartGiven& given : checkpoint_->head().parts()) {
      parts_.Give(given.client(), given.part());
    }
  }

  // From here on files change.
  const bool lost =
      begun && (!damaged.empty() || !run.ok() || run->health.damaged_bytes > 0);
  if (begun && absl::IsNotFound(run.status())) {
    LogWarning(Path(kJournalFile),
               " is missing: the record of the earlier rounds is lost");
  }
  // What needs room comes first: if there is none, the next try finds the same.
  PARLEY_RETURN_IF_ERROR(CutMetrics(lost));
  PARLEY_RETURN_IF_ERROR(OpenJournal(run));
  for (const auto& [path, why] : damaged) {
    PARLEY_RETURN_IF_ERROR(PutAway(path, why.message()));
  }
  Remove(Path(kStatusFile));
  if (lost) {
    LogWarning("the run in ", options_.folder,
               committed_rounds_ == 0
                   ? " restarts from round 1: there is no intact checkpoint"
                   : absl::StrCat(" resumes after round ", committed_rounds_));
  }
  if (begun && opened == nullptr) {
    LogWarning(
        "the run's journal file is missing or damaged, so the run gets a new "
        "ID and clients will reinitialize any parameters that they keep to "
        "themselves (LOCAL tensors)");
  }
  return SyncFolder(options_.folder);
}

absl::Status RunStore::MayGoOn(const v1::RunOpened* opened) const {
  const std::string& folder = options_.folder;
  if (!options_.resume) {
    return absl::AlreadyExistsError(
        absl::StrCat(folder,
                     " already contains a run: continue it with --resume, or "
                     "use another folder"));
  }
  if (opened == nullptr) return absl::OkStatus();  // nothing says what it was
  google::protobuf::util::MessageDifferencer differencer;
  std::string difference;
  differencer.ReportDifferencesToString(&difference);
  if (differencer.Compare(Decisive(AfterMove(opened->config(), options_.config,
                                             options_.folder)),
                          Decisive(options_.config))) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(
      absl::StrCat("the run in ", folder,
                   " was started with a different run file and cannot be "
                   "resumed with this one. Differences:\n",
                   difference,
                   opened->config().privacy().has_dp()
                       ? "With privacy.dp, the noise is planned for the whole "
                         "run. To train further, begin a new run with "
                         "start.run; it has a budget of its own."
                       : ""));
}

absl::Status RunStore::FindCheckpoint(
    std::map<std::string, absl::Status>* damaged) {
  for (const std::string& path : ListCheckpoints(options_.folder)) {
    absl::StatusOr<std::unique_ptr<CheckpointReader>> found =
        CheckpointReader::Open(path);
    const absl::Status status =
        found.ok() ? (*found)->Verify() : found.status();
    if (absl::IsDataLoss(status) || absl::IsInvalidArgument(status)) {
      damaged->emplace(path, status);
      continue;
    }
    PARLEY_RETURN_IF_ERROR(status);  // it may be whole
    const v1::Checkpoint& head = (*found)->head();
    if (head.has_opened()) {
      next_values_ = {head.next_values().begin(), head.next_values().end()};
    } else {
      next_values_ = ValuesAfter(head.round(), Path(kJournalFile));
      if (next_values_.empty() &&
          options_.config.local().step_size().has_loss_normalised()) {
        LogWarning(
            "skipping ", path,
            ": resuming from this checkpoint needs the step size recorded in "
            "the run's journal file, which is missing or damaged");
        continue;
      }
    }
    committed_rounds_ = head.round();
    checkpoint_ = *std::move(found);
    break;
  }
  return absl::OkStatus();
}

absl::Status RunStore::OpenJournal(const absl::StatusOr<RunOutline>& run) {
  const std::string path = Path(kJournalFile);
  JournalHealth health;
  if (run.ok()) {
    health = run->health;
  } else if (absl::IsDataLoss(run.status())) {
    PARLEY_RETURN_IF_ERROR(PutAway(path, run.status().message()));
  }
  if (health.torn_bytes > 0) {
    LogWarning("removed ", health.torn_bytes,
               " bytes of an incomplete record from the end of ", path);
  }
  if (health.damaged_bytes > 0) {
    PARLEY_ASSIGN_OR_RETURN(const std::string aside, MendJournal(path));
    LogWarning(path, " is damaged: ", health.damaged_bytes,
               " bytes are unreadable; saved the original as ", aside,
               " and rewrote the journal from the intact records");
    health = {.whole_bytes = std::filesystem::file_size(path)};
  }
  PARLEY_ASSIGN_OR_RETURN(journal_, Journal::Open(path, health));
  return absl::OkStatus();
}

absl::Status RunStore::CutMetrics(bool lost) {
  const std::string path = Path(kMetricsFile);
  std::error_code error;
  const uint64_t size = std::filesystem::file_size(path, error);
  if (error) return absl::OkStatus();  // there is none
  uint64_t end = 0;
  if (committed_rounds_ > 0 || membership_) {
    PARLEY_RETURN_IF_ERROR(ForEachRoundFromEnd(
        path, [&](const absl::StatusOr<RoundReport>& report, LinePlace place) {
          if (!report.ok()) {
            lost = true;
            return true;
          }
          if (membership_) {
            committed_rounds_ = std::max(committed_rounds_, report->round);
          } else if (report->round > committed_rounds_) {
            return true;
          }
          elapsed_ = absl::Seconds(report->elapsed_seconds);
          end = place.end;
          return false;
        }));
  }
  if (end == size) return absl::OkStatus();
  if (!lost) {
    PARLEY_ASSIGN_OR_RETURN(const auto file, FileAppender::Open(path));
    return file->Cut(end);
  }
  // Rounds that are run again because something was lost may come out
  // otherwise.
  PARLEY_ASSIGN_OR_RETURN(const auto whole, FileReader::Open(path));
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReplacer::Create(path));
  constexpr uint64_t kBlock = 1 << 20;
  for (uint64_t at = 0; at < end; at += kBlock) {
    PARLEY_ASSIGN_OR_RETURN(const std::string block,
                            whole->Read(at, std::min(kBlock, end - at)));
    PARLEY_RETURN_IF_ERROR(file->Write(block));
  }
  PARLEY_ASSIGN_OR_RETURN(const std::string aside, SetAside(path));
  PARLEY_RETURN_IF_ERROR(file->Commit());
  LogWarning("removed the lines after round ", committed_rounds_, " from ",
             path, " to resume from that round; saved the original as ", aside);
  return absl::OkStatus();
}

absl::Status RunStore::SyncAll() {
  PARLEY_RETURN_IF_ERROR(Sync());
  const std::string metrics = Path(kMetricsFile);
  std::error_code error;
  if (!options_.durable || !std::filesystem::exists(metrics, error)) {
    return absl::OkStatus();
  }
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileAppender::Open(metrics));
  return file->Sync();
}

absl::Status RunStore::WriteCheckpoint(
    v1::Checkpoint head, absl::Span<const CheckpointSection> sections) {
  PARLEY_RETURN_IF_ERROR(SyncAll());
  *head.mutable_opened() = Opened();
  const std::string path = Path(CheckpointName(head.round()));
  PARLEY_RETURN_IF_ERROR(
      parley::WriteCheckpoint(path, std::move(head), sections));
  PruneCheckpoints(options_.folder, options_.config.checkpoints().keep());
  return absl::OkStatus();
}

v1::RunOpened RunStore::Opened() const {
  v1::RunOpened opened;
  opened.set_run(options_.config.name());
  opened.set_term(term());
  opened.set_run_id(run_id());
  opened.set_journal_version(kJournalVersion);
  *opened.mutable_config() = options_.config;
  return opened;
}

absl::Status RunStore::AppendOpened() {
  v1::JournalRecord record;
  *record.mutable_run_opened() = Opened();
  return Append(record);
}

}  // namespace parley
