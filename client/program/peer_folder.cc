#include "client/program/peer_folder.h"

#include <algorithm>
#include <filesystem>
#include <sstream>
#include <system_error>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "client/gossip/checkpoints/restore_state.h"
#include "client/gossip/gossip_run.h"
#include "client/state/identity.h"
#include "common/base/status_macros.h"
#include "common/config/run_text.h"
#include "common/files/output.h"
#include "common/report/metrics_log.h"
#include "common/setup/load.h"
#include "common/wire/peer_checkpoint.h"

namespace parley {
namespace {

constexpr char kCheckpointFolder[] = "/checkpoints";
constexpr char kRecordFile[] = "/checkpoints/resume";

}  // namespace

absl::StatusOr<PeerFolder::Record> PeerFolder::ReadRecord(
    const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const std::string text,
                          ReadWhole(path + kRecordFile));
  Record record;
  std::istringstream words(text);
  int version = 0;
  words >> version >> record.training_hash >> record.run_id >> record.epoch >>
      record.round >> record.restarts >> record.finished;
  if (words && version == 1 && record.epoch >= 0 &&
      record.epoch < INT64_MAX / 2)
    return record;
  return absl::DataLossError(absl::StrCat(
      path, kRecordFile,
      " is damaged; use another --dir to join the other peers anew"));
}

absl::Status PeerFolder::WriteRecord() const {
  return ReplaceFile(
      path_ + kRecordFile,
      absl::StrCat("1 ", record_.training_hash, " ", record_.run_id, " ",
                   record_.epoch, " ", record_.round, " ", record_.restarts,
                   " ", record_.finished, "\n"));
}

absl::Status PeerFolder::Check(const std::string& path,
                               const v1::RunConfig& config) {
  std::error_code error;
  if (!std::filesystem::exists(absl::StrCat(path, "/", kMetricsFile), error)) {
    return CheckOutputFolder(path);
  }
  const absl::StatusOr<Record> record = ReadRecord(path);
  if (!record.ok() && !absl::IsNotFound(record.status()))
    return record.status();
  const char* why =
      !record.ok() ? ""
      : record->training_hash != TrainingHash(config)
          ? ", which has another name or other settings (see its run.textproto)"
      : record->finished >= config.stop().rounds()
          ? (config.privacy().has_dp()
                 ? ", which has finished"
                 : ", which has finished (raise stop.rounds to continue it)")
          : nullptr;
  if (why == nullptr) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      path, " already contains a run", why, "; choose another --dir"));
}

bool PeerFolder::HasRunFile(const std::string& path, v1::RunConfig written) {
  const auto stored = ReadWrittenRun(absl::StrCat(path, "/", kWrittenFile));
  if (!stored.ok()) return false;
  *written.mutable_stop() = stored->written.stop();
  return PrintRun(written) == PrintRun(stored->written);
}

absl::StatusOr<std::unique_ptr<PeerFolder>> PeerFolder::Open(
    const std::string& path, uint64_t training_hash, const std::string& filled,
    const std::string& written) {
  auto folder = absl::WrapUnique(new PeerFolder);
  folder->path_ = path;
  PARLEY_ASSIGN_OR_RETURN(folder->lock_, FolderLock::Take(path));
  PARLEY_RETURN_IF_ERROR(MakeFolders(path + kCheckpointFolder));
  PARLEY_RETURN_IF_ERROR(
      ReplaceFile(absl::StrCat(path, "/", kWrittenFile), written));
  PARLEY_RETURN_IF_ERROR(
      ReplaceFile(absl::StrCat(path, "/", kRunFile), filled));
  PARLEY_ASSIGN_OR_RETURN(folder->checkpoints_,
                          CheckpointStore::Open(path + kCheckpointFolder));
  Record& record = folder->record_ = ReadRecord(path).value_or(Record());
  if (record.training_hash != training_hash) {
    record = {training_hash, NewIncarnation()};
    folder->checkpoints_->Clear();
  }
  record.finished = 0;
  if (const std::vector<int64_t> rounds = folder->CheckpointRounds();
      !rounds.empty()) {
    record.restarts = rounds.back() == record.round ? record.restarts + 1 : 1;
    folder->first_point_ = {
        record.epoch + (record.restarts > kMaxRollbacks ? 0 : 1),
        rounds.back()};
  }
  return folder;
}

std::vector<int64_t> PeerFolder::CheckpointRounds() const {
  std::vector<int64_t> rounds;
  for (const auto& held : checkpoints_->List()) rounds.push_back(held.round());
  std::ranges::sort(rounds);
  return rounds;
}

absl::Status PeerFolder::StartAt(const ResumePoint& point,
                                 GossipDriverOptions* node) {
  record_.epoch = point.epoch;
  record_.round = point.round;
  PARLEY_RETURN_IF_ERROR(WriteRecord());
  GossipMachineOptions& machine = node->machine;
  if (TraitsOf(node->algorithm).pairs) {
    ResumeFromNewest(*checkpoints_, node);
    return absl::OkStatus();
  }
  machine.hello.set_epoch(point.epoch);
  v1::ResumePoint& stated = *machine.hello.mutable_resume_point();
  stated.set_round(point.round);
  machine.first_round = point.round + 1;
  if (point.joins_after) {
    machine.joins = true;
    stated.set_oldest(*point.joins_after);
    stated.set_newest(*point.joins_after);
    // Old checkpoints could sort after the new ones.
    checkpoints_->Clear();
  }
  for (const v1::PeerCheckpoint& held : checkpoints_->List()) {
    if (held.round() == point.round) node->resumes_from = held;
  }
  // After a power cut, some peers may never return.
  if (node->resumes_from && point.round > 0) {
    machine.start_wait = GossipMachine::kAloneAfter * machine.edge_timeout;
  }
  return absl::OkStatus();
}

absl::Status PeerFolder::MarkFinished(int64_t rounds) {
  record_.finished = rounds;
  checkpoints_->KeepNewest();
  return WriteRecord();
}

}  // namespace parley
