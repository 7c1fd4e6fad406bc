#include <sys/stat.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "common/base/flags.h"
#include "common/base/printable.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"
#include "common/certs/online_authority.h"
#include "common/config/workload.h"
#include "common/files/file_io.h"
#include "common/files/private_file.h"
#include "common/setup/load.h"
#include "common/setup/probe_data.h"
#include "server/access/audit_log.h"
#include "server/host/queue_folder.h"
#include "server/host/run_names.h"
#include "server/host/run_removal.h"
#include "server/store/checkpoint.h"
#include "server/store/resumed_run.h"
#include "server/store/run_store.h"
#include "tools/cli/command.h"
#include "tools/cli/consortium/certs.h"
#include "tools/cli/consortium/folder_copy.h"
#include "tools/shared/consortium_folder.h"

namespace parley {
namespace {

struct RestoreRequest {
  std::string backup, hub;
  std::vector<std::string> revocations;
  bool resume = false;
};

// Returns the time of the backup.
absl::StatusOr<absl::Time> CopyVerified(const std::string& backup,
                                        const FolderCopy& copy) {
  const auto list = ReadWhole(backup + kChecksumsFile);
  if (!absl::IsNotFound(list.status())) PARLEY_RETURN_IF_ERROR(list.status());
  absl::Time time;
  if (!list.ok() || !list->ends_with(absl::StrCat("  .", kBackupTime, "\n")) ||
      !absl::ParseTime(absl::RFC3339_sec,
                       ReadWhole(backup + kBackupTime).value_or(""), &time,
                       nullptr)) {
    return absl::DataLossError(backup +
                               " is not a complete folder of `parley backup`");
  }
  for (const auto line : absl::StrSplit(*list, '\n', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> entry =
        absl::StrSplit(line, absl::MaxSplits("  ", 1));
    const auto& [expected, file] = entry;
    const std::string path = absl::StrCat(backup, "/", file);
    if (absl::StrContains("/" + file, "/../")) {
      return absl::DataLossError(backup + kChecksumsFile + " is damaged");
    }
    PARLEY_ASSIGN_OR_RETURN(const auto source, FileReader::Open(path));
    struct stat info = {};
    if (stat(path.c_str(), &info) != 0) return FileError("read", path);
    PARLEY_ASSIGN_OR_RETURN(const std::string& checksum,
                            copy.Add(file, *source, info));
    if (checksum != expected) {
      return absl::DataLossError(path +
                                 " is damaged: its checksum has changed");
    }
  }
  return time;
}

// The coordinator writes the status and report of a run whose journal has
// ended.
absl::Status StopRestoredRun(const QueueFolder& queue, const std::string& run) {
  constexpr char kReason[] =
      "stopped: the coordinator was restored from a backup";
  const auto outline = ReadRunOutline(queue.FolderOf(run));
  if (!outline.ok() || !outline->opened) {
    v1::RunStatus status;
    status.set_run(run);
    status.set_state(v1::STOPPED);
    status.set_detail(kReason);
    status.set_submitted_by(queue.SubmitterOf(run));
    return queue.WriteEnd(status);
  }
  PARLEY_ASSIGN_OR_RETURN(
      const auto journal,
      Journal::Open(queue.FolderOf(run) + "/" + kJournalFile, outline->health));
  v1::JournalRecord record;
  record.mutable_run_ended()->set_state(v1::RunState_Name(v1::STOPPED));
  record.mutable_run_ended()->set_reason(kReason);
  return journal->Append(record);
}

// Returns the round of the latest intact checkpoint, or 0 if there is none.
int64_t IntactRound(const std::string& folder) {
  for (const std::string& path : ListCheckpoints(folder)) {
    const auto reader = CheckpointReader::Open(path);
    if (reader.ok() && (*reader)->Verify().ok())
      return (*reader)->head().round();
  }
  return 0;
}

std::string DamageNote(const std::string& run, const std::string& folder) {
  const std::vector<std::string> checkpoints = ListCheckpoints(folder);
  const int64_t round = IntactRound(folder);
  if (checkpoints.empty() || checkpoints[0].ends_with(CheckpointName(round)))
    return "";
  return absl::StrCat("- The latest checkpoint of run ", run,
                      " is damaged, so it will repeat its rounds from round ",
                      round + 1, ".\n");
}

// Returns why the coordinator will not be able to resume the run, if so.
absl::Status CheckResumes(const std::string& hub, const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(v1::RunConfig config, LoadQueuedRun(folder));
  if (WorkloadOf(config).has_app && HasBegun(folder))
    return absl::AbortedError("a Flower app cannot be resumed");
  PARLEY_ASSIGN_OR_RETURN(const auto settings, ReadServeSettings(hub));
  const bool has_own_root =
      ProgramFlags(settings.server_flags()).Has("--data-root");
  absl::Status status;
  ChangePaths(&config, [&](const std::string& path) {
    if (!path.empty() && !has_own_root && !path.starts_with(hub + "/")) {
      status.Update(absl::NotFoundError(
          absl::StrCat(folder, "/", kRunFile, " names ", path,
                       ", which is outside the restored folder")));
    }
    return path;
  });
  const bool needs_start =
      config.has_gossip() ? !HasBegun(folder) : IntactRound(folder) == 0;
  const auto require = [&](const char* use, const std::string& path) {
    if (!IsPresent(path)) {
      status.Update(absl::NotFoundError(
          absl::StrCat(use, path, ", which does not exist")));
    }
  };
  for (const std::string& path : StartPaths(config)) {
    if (needs_start) require("it starts from ", path);
  }
  if (!config.data().has_test() || config.has_gossip()) return status;
  ChangePaths(config.mutable_data()->mutable_test(),
              [&](const std::string& path) {
                if (!path.empty()) require("its data.test names ", path);
                return path;
              });
  status.Update(ProbeData(config).status());
  return status;
}

// This function and the next return what the operator needs to know.
absl::StatusOr<std::string> RestoreQueue(const RestoreRequest& request,
                                         absl::Duration age) {
  PARLEY_ASSIGN_OR_RETURN(const auto queue,
                          QueueFolder::Open(request.hub + kServeQueue));
  // A gap that grows with time also separates two restores of one backup.
  PARLEY_ASSIGN_OR_RETURN(
      const int64_t first,
      SkipRunNumbers(queue->path(),
                     1000 + std::clamp<int64_t>(absl::ToInt64Seconds(age), 0,
                                                100'000'000)));
  std::string notes = absl::StrCat(
      "- Later runs are lost. The sites keep their results and records of "
      "them. To avoid their names, new runs are numbered from ",
      first, ".\n");
  std::vector<std::string> runs =
      absl::StrSplit(ReadWhole(queue->FolderOf(kQueueFile)).value_or(""), '\n',
                     absl::SkipEmpty());
  std::erase_if(runs,
                [&](const std::string& run) { return queue->IsOver(run); });
  std::erase_if(runs, [&](const std::string& run) {
    const absl::Status status =
        request.resume ? CheckResumes(request.hub, queue->FolderOf(run))
                       : absl::OkStatus();
    const absl::string_view why = status.message();
    if (!status.ok())
      absl::StrAppend(&notes, "- Run ", run, " will not resume as it is: ",
                      Printable(why.substr(0, why.find('\n')), 1000), "\n");
    return !status.ok();
  });
  if (runs.empty()) return notes;
  for (const std::string& run : runs) {
    if (request.resume) {
      notes += DamageNote(run, queue->FolderOf(run));
    } else {
      PARLEY_RETURN_IF_ERROR(StopRestoredRun(*queue, run));
    }
  }
  return absl::StrCat(
      notes,
      request.resume ? "- These runs will resume: "
                     : "- These runs may have continued after the backup, "
                       "so they are now stopped; submit them again: ",
      absl::StrJoin(runs, ", "), ".\n",
      request.resume
          ? ""
          : "  `parley submit --resume RUN` continues a training run "
            "that had begun.\n");
}

absl::StatusOr<std::string> RestoreAuthority(const RestoreRequest& request,
                                             absl::Time time) {
  PARLEY_ASSIGN_OR_RETURN(
      const auto folder,
      AuthorityFolder::Open(request.hub + kServeAuthority,
                            AuthorityFolder::kWrite, absl::Now()));
  std::string notes =
      request.revocations.empty()
          ? "- MEMBERS THAT WERE REVOKED LATER ARE ADMITTED AGAIN, until a "
            "member with the newer list connects. To be sure, revoke them "
            "again before you start.\n"
          : "- Revoke any member again that was revoked after these lists were "
            "fetched:\n";
  for (const std::string& file : request.revocations) {
    PARLEY_ASSIGN_OR_RETURN(const std::string lists, ReadWhole(file));
    const absl::StatusOr<std::string> recovered =
        RecoverRevocations(*folder, lists);
    PARLEY_RETURN_IF_ERROR(AboutFile(file, recovered.status()));
    absl::StrAppend(&notes, "  ", file, ": ",
                    recovered->empty() ? "nothing new" : *recovered, "\n");
  }
  PARLEY_RETURN_IF_ERROR(RemovePagePasswords(*folder, time).status());
  notes +=
      "- Members that joined later stay admitted, and are listed again once "
      "they connect. Later invitations no longer work.\n";
  PARLEY_ASSIGN_OR_RETURN(const auto invitations, ReadInvitations(*folder));
  std::vector<std::string> open;
  for (const auto& [name, stored] : invitations) {
    if (StateOfInvitation(*folder, name, stored) == InvitationState::kOpen) {
      open.push_back(name);
    }
  }
  if (open.empty()) return notes;
  return absl::StrCat(notes,
                      "- These invitations are open, although they may have "
                      "been used or withdrawn since: ",
                      absl::StrJoin(open, ", "), ".\n");
}

absl::Status RestoreHub(const RestoreRequest& request) {
  RemoveFile(request.hub + kRestoreFailed).IgnoreError();
  PARLEY_ASSIGN_OR_RETURN(const auto copy, FolderCopy::Create(request.hub));
  PARLEY_ASSIGN_OR_RETURN(const absl::Time time,
                          CopyVerified(request.backup, *copy));
  PARLEY_ASSIGN_OR_RETURN(const auto settings, ReadServeSettings(request.hub));
  PARLEY_ASSIGN_OR_RETURN(const std::string members,
                          RestoreAuthority(request, time));
  PARLEY_ASSIGN_OR_RETURN(const std::string runs,
                          RestoreQueue(request, absl::Now() - time));
  if (const std::string path = request.hub + kServeAudit; IsPresent(path)) {
    PARLEY_ASSIGN_OR_RETURN(const auto audit, AuditLog::Open(path));
    audit->Write({.what = "restored",
                  .reason = "the events since the backup of " + UtcText(time) +
                            " are lost"});
  }
  PARLEY_RETURN_IF_ERROR(copy->Finish());
  PARLEY_RETURN_IF_ERROR(RemoveFile(request.hub + kBackupTime));
  absl::PrintF(
      "Restored the state of %s.\n%s%s"
      "- Later changes to the policy, the page's passwords and the flags are "
      "lost, as are later lines of the audit log.\n"
      "- Its addresses are %s. If it has moved since, give --address again.\n"
      "Make sure that the previous coordinator is stopped, and run: parley "
      "serve %s\n",
      UtcText(time), members, runs, absl::StrJoin(settings.address(), ", "),
      ShellWord(request.hub));
  return absl::OkStatus();
}

}  // namespace

int RestoreCommand(int argc, const char* const* argv) {
  RestoreRequest request;
  Flags flags(
      {"parley restore", "BACKUP DIR",
       "Verifies a folder of `parley backup`, restores it as the "
       "coordinator's\n"
       "folder DIR, and prints what may have been lost since the backup.\n",
       "DIR must be new or empty. If root restores into another user's empty\n"
       "folder, the files belong to that user.\n"
       "\n"
       "Example:\n"
       "  $ parley restore /backups/hub-monday hub --revocations member.crl\n",
       2, 2});
  flags.Add("revocations", &request.revocations, "FILE",
            "A newer revocation list, such as member.crl in any\n"
            "member's folder; may be repeated. It is required. With\n"
            "none, members that were revoked since are admitted again.");
  flags.Add("resume", &request.resume, "",
            "Resume unfinished runs instead of stopping them. Use it\n"
            "only if the coordinator has not run since the backup.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (std::ranges::count(flags.arguments(), "") > 0) {
    return flags.UsageError(
        absl::InvalidArgumentError("a folder's name is empty"));
  }
  if (request.revocations.empty()) {
    return flags.UsageError(absl::InvalidArgumentError(
        "the backup lacks any later revocations; pass a member's member.crl as "
        "--revocations, or --revocations none if nobody has been revoked "
        "since"));
  }
  std::erase(request.revocations, "none");
  request.backup = FullPath(flags.arguments()[0]);
  request.hub = FullPath(flags.arguments()[1]);
  const absl::Status done = RestoreHub(request);
  // A service would otherwise start a new consortium in that folder.
  if (!done.ok() &&
      (absl::IsAlreadyExists(done) ? !IsPresent(request.hub + kServeSettings)
                                   : MakePrivateFolder(request.hub).ok()))
    ReplaceFile(request.hub + kRestoreFailed, "").IgnoreError();
  return done.ok() ? kExitOk : Complain(done);
}

}  // namespace parley
