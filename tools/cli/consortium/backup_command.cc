#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <tuple>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "common/base/flags.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/certs/authority_writer.h"
#include "common/files/file_io.h"
#include "common/rpc/process.h"
#include "common/rpc/tls/public_key.h"
#include "server/host/run_removal.h"
#include "server/store/run_store.h"
#include "tools/cli/command.h"
#include "tools/cli/consortium/certs.h"
#include "tools/cli/consortium/folder_copy.h"
#include "tools/shared/consortium_folder.h"

namespace parley {
namespace {

// Returns whether an entry belongs to running processes, and not to the data.
bool IsTransient(const std::string& folder, const std::string& name) {
  if (folder.starts_with("data/") || folder.starts_with("apps/") ||
      (folder.starts_with("runs/") && folder.find("/app/", 5) != folder.npos))
    return false;
  for (const char* const transient :
       {"lock", "process-lock", "address", "http-address", "admin.socket",
        ".terms", ".writers", ".coordinators", "lost+found"}) {
    if (name == transient) return true;
  }
  return name.ends_with(".part") || name.starts_with(kRemovedPrefix) ||
         name.starts_with(".nfs");
}

// Copies a folder that its coordinator keeps changing. Subfolders are relative,
// and end in a slash.
class HubBackup {
 public:
  HubBackup(std::string hub, const FolderCopy* copy)
      : hub_(std::move(hub) + "/"), copy_(copy) {}

  // Returns the SHA-256 of each file.
  absl::StatusOr<std::map<std::string, std::string>> Run() && {
    PARLEY_RETURN_IF_ERROR(CopyTree(""));
    // The authority is locked only to copy what has changed since.
    PARLEY_ASSIGN_OR_RETURN(authority_,
                            AuthorityWriter::Lock(hub_ + kServeAuthority));
    PARLEY_RETURN_IF_ERROR(CopyTree("certs/"));
    PARLEY_RETURN_IF_ERROR(authority_->KeepAlive());
    return std::move(checksums_);
  }

 private:
  using Entries = std::map<std::string, struct stat>;

  absl::StatusOr<Entries> List(const std::string& folder) const {
    PARLEY_ASSIGN_OR_RETURN(const auto names, ListFolderEntries(hub_ + folder));
    Entries entries;
    for (const std::string& name : names) {
      if (IsTransient(folder, name)) continue;
      if (authority_ != nullptr)
        PARLEY_RETURN_IF_ERROR(authority_->KeepAlive());
      const std::string file = folder + name, path = hub_ + file;
      struct stat info = {};
      // Links at the top may lead to other volumes. Deeper ones may form
      // cycles.
      if ((folder.empty() ? stat : lstat)(path.c_str(), &info) == 0) {
        entries[file] = info;
      } else if (errno != ENOENT) {
        return FileError("read", path);
      }
    }
    return entries;
  }

  absl::Status CopyTree(const std::string& folder) {
    const bool is_run =
        folder.starts_with("runs/") && IsPresent(hub_ + folder + kRunFile);
    if (is_run) PARLEY_RETURN_IF_ERROR(CopyAtOneMoment(folder));
    PARLEY_ASSIGN_OR_RETURN(const Entries entries, List(folder));

    for (const auto& [file, info] : entries) {
      if (S_ISDIR(info.st_mode)) continue;
      if (!S_ISREG(info.st_mode) || absl::StrContains(file, '\n')) {
        if (folder.starts_with("certs/")) {
          return absl::FailedPreconditionError(
              hub_ + file +
              " is not a plain file, and the authority must be copied whole");
        }
        absl::PrintF("not included: %s, which is not a plain file\n",
                     Printable(file));
      } else if (!is_run) {
        PARLEY_RETURN_IF_ERROR(CopyIfChanged(file, info));
      }
    }
    for (const auto& [file, info] : entries) {
      if (S_ISDIR(info.st_mode)) PARLEY_RETURN_IF_ERROR(CopyTree(file + "/"));
    }
    return absl::OkStatus();
  }

  absl::Status CopyIfChanged(const std::string& file, const struct stat& info) {
    const std::tuple version(info.st_ino, info.st_size,
                             absl::TimeFromTimespec(info.st_ctim));
    if (std::exchange(versions_[file], version) == version) {
      return absl::OkStatus();
    }
    const auto source = FileReader::Open(hub_ + file);
    if (absl::IsNotFound(source.status())) return absl::OkStatus();
    PARLEY_RETURN_IF_ERROR(source.status());
    PARLEY_ASSIGN_OR_RETURN(checksums_[file], copy_->Add(file, **source, info));
    return absl::OkStatus();
  }

  // A run's files are only replaced or appended to. If none is replaced while
  // they are opened, they are what a power failure could have left.
  absl::Status CopyAtOneMoment(const std::string& folder) {
    for (int attempt = 0; attempt < 1000; ++attempt) {
      PARLEY_ASSIGN_OR_RETURN(const Entries before, List(folder));
      std::map<std::string, std::unique_ptr<FileReader>> sources;
      bool has_all = true;
      for (const auto& [file, info] : before) {
        if (!S_ISREG(info.st_mode)) continue;
        auto source = FileReader::Open(hub_ + file);
        has_all = !absl::IsNotFound(source.status());
        if (!has_all) break;
        PARLEY_ASSIGN_OR_RETURN(sources[file], std::move(source));
      }
      PARLEY_ASSIGN_OR_RETURN(const Entries after, List(folder));
      const auto is_same = [](const auto& a, const auto& b) {
        return a.first == b.first && a.second.st_ino == b.second.st_ino;
      };
      if (!has_all || !std::ranges::equal(before, after, is_same)) continue;
      for (const auto& [file, source] : sources) {
        PARLEY_ASSIGN_OR_RETURN(checksums_[file],
                                copy_->Add(file, *source, before.at(file)));
      }
      return absl::OkStatus();
    }
    return absl::AbortedError(
        hub_ + folder +
        " changes too quickly to be copied; try again after that run");
  }

  const std::string hub_;
  const FolderCopy* const copy_;
  std::unique_ptr<AuthorityWriter> authority_;
  std::map<std::string, std::tuple<ino_t, off_t, absl::Time>> versions_;
  std::map<std::string, std::string> checksums_;
};

bool LiesInFolder(const std::string& path, const std::string& folder) {
  std::error_code ignored;
  return (std::filesystem::weakly_canonical(path, ignored) / "")
      .string()
      .starts_with(
          (std::filesystem::weakly_canonical(folder, ignored) / "").string());
}

absl::Status BackUp(const std::string& hub, const std::string& destination) {
  PARLEY_ASSIGN_OR_RETURN(const auto settings, ReadServeSettings(hub));
  const ProgramFlags flags(settings.server_flags());
  if (flags.Has("--dir") || flags.Has("--authority")) {
    return absl::FailedPreconditionError(
        "a coordinator with its own --dir or --authority cannot be backed up; "
        "stop it, and copy those folders");
  }
  if (IsPresent(hub + kBackupTime)) {
    return absl::FailedPreconditionError(hub + " is itself a backup");
  }
  PARLEY_RETURN_IF_ERROR(
      FileReader::Open(hub + kServeAuthority + "/ca.key").status());
  // A backup of a damaged authority could not be restored.
  PARLEY_RETURN_IF_ERROR(AuthorityFolder::Open(AuthorityIn(hub),
                                               AuthorityFolder::kRead,
                                               absl::Now())
                             .status());
  for (const char* const part : {"", kServeAuthority, kServeQueue, "/data"}) {
    if (LiesInFolder(destination, hub + part)) {
      return absl::FailedPreconditionError("the backup must be outside " + hub +
                                           part);
    }
  }
  const std::string time =
      absl::FormatTime(absl::RFC3339_sec, absl::Now(), absl::UTCTimeZone()) +
      "\n";
  PARLEY_ASSIGN_OR_RETURN(const auto copy, FolderCopy::Create(destination));
  PARLEY_ASSIGN_OR_RETURN(const auto checksums,
                          HubBackup(hub, copy.get()).Run());
  std::string list;
  for (const auto& [file, checksum] : checksums) {
    absl::StrAppend(&list, checksum, "  ", file, "\n");
  }
  // This line comes last, so that a truncated list is recognized.
  absl::StrAppend(&list, Sha256Hex(time), "  .", kBackupTime, "\n");
  PARLEY_RETURN_IF_ERROR(ReplaceFile(destination + kBackupTime, time));
  PARLEY_RETURN_IF_ERROR(ReplaceFile(destination + kChecksumsFile, list));
  PARLEY_RETURN_IF_ERROR(copy->Finish());
  for (const char* const flag : kServerFileFlags) {
    for (const std::string& value : flags.ValuesOf(flag)) {
      if (LiesInFolder(std::filesystem::path(hub) / value, hub)) continue;
      absl::PrintF("not included: %s %s, which is outside the folder\n", flag,
                   value);
    }
  }
  absl::PrintF(
      "Copied %d files to %s. They include the authority's key, so keep them "
      "private.\n",
      checksums.size(), destination);
  return absl::OkStatus();
}

}  // namespace

int BackupCommand(int argc, const char* const* argv) {
  Flags flags(
      {"parley backup", "DIR BACKUP",
       "Copies the folder of `parley serve` to the new folder BACKUP, for\n"
       "`parley restore`. The coordinator may keep running.\n",
       "To verify a backup, run `sha256sum -c SHA256SUMS` in it.\n"
       "\n"
       "Example:\n"
       "  $ parley backup hub /backups/hub-monday\n",
       2, 2});
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (std::ranges::count(flags.arguments(), "") > 0) {
    return flags.UsageError(
        absl::InvalidArgumentError("a folder's name is empty"));
  }
  TuneProcess();  // All files of a run are open at once.
  const absl::Status done =
      BackUp(FullPath(flags.arguments()[0]), FullPath(flags.arguments()[1]));
  return done.ok() ? kExitOk : Complain(done);
}

}  // namespace parley
