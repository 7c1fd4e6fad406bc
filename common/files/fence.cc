#include "common/files/fence.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <set>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/memory/memory.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"

namespace parley {
namespace {

// These are in kTermsFolder.
constexpr char kCandidatesFile[] = "/candidates";
constexpr char kRemainsSuffix[] = ".deleted";

std::atomic<const Fence*> current_fence = nullptr;

std::string NormalFolderPath(const std::string& path) {
  std::error_code ignored;
  return (std::filesystem::absolute(path, ignored) / "").lexically_normal();
}

// A folder that does not exist has no entries.
absl::StatusOr<std::vector<std::filesystem::path>> EntriesOf(
    const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(const auto names, ListFolderEntries(folder));
  std::vector<std::filesystem::path> entries(names.size(), folder);
  for (size_t i = 0; i < names.size(); ++i) entries[i] /= names[i];
  return entries;
}

absl::StatusOr<std::set<int64_t>> TermsIn(const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(const auto entries, EntriesOf(folder + kTermsFolder));
  std::set<int64_t> terms = {0};
  for (const std::filesystem::path& entry : entries) {
    int32_t term = 0;
    if (absl::SimpleAtoi(entry.filename().string(), &term)) terms.insert(term);
  }
  return terms;
}

// Its owner may still be running, and adding files.
absl::Status DeleteTerm(const std::string& path) {
  std::error_code error;
  for (int attempt = 0; attempt < 100; ++attempt) {
    std::filesystem::remove_all(path, error);
    if (!error) return absl::OkStatus();
  }
  // NFS keeps a deleted file that is open on this machine as .nfsXXXX, which
  // cannot be deleted. Renaming the folder ends its owner's paths just as well.
  const std::string remains = path + kRemainsSuffix;
  if (rename(path.c_str(), remains.c_str()) != 0 && errno != ENOENT) {
    return absl::ErrnoToStatus(error.value(), "cannot delete " + path);
  }
  LogWarning("cannot delete ", path, ": ", error.message(), "; it is kept as ",
             remains, " until a later takeover");
  return absl::OkStatus();
}

// Deletes as much as possible of the folders that DeleteTerm has renamed.
absl::Status DeleteRemains(const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(const auto entries, EntriesOf(folder + kTermsFolder));
  for (const std::filesystem::path& entry : entries) {
    if (entry.extension() != kRemainsSuffix) continue;
    PARLEY_ASSIGN_OR_RETURN(const auto files, EntriesOf(entry));
    std::error_code ignored;
    for (const auto& file : files) std::filesystem::remove_all(file, ignored);
    std::filesystem::remove(entry, ignored);
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<int64_t> Fence::LatestTerm(const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(const std::set<int64_t> terms, TermsIn(folder));
  return *terms.rbegin();
}

std::string Fence::FolderOfTerm(const std::string& folder, int64_t term) {
  return absl::StrCat(folder, kTermsFolder, "/", term);
}

// Of two candidates, at least one sees the other's folder, and the one with the
// lower term then yields or loses its folder.
absl::StatusOr<std::unique_ptr<Fence>> Fence::Create(
    const std::string& folder, int64_t term, std::function<void()> on_lost) {
  const absl::Status taken = absl::AbortedError(
      absl::StrCat("another coordinator has taken over ", folder));
  const std::string own = FolderOfTerm(folder, term);
  PARLEY_RETURN_IF_ERROR(MakeFolders(folder + kTermsFolder));
  if (mkdir(own.c_str(), 0755) != 0) {
    return errno == EEXIST ? taken : FileError("create the folder", own);
  }
  PARLEY_RETURN_IF_ERROR(SyncFolder(folder + kTermsFolder));
  PARLEY_ASSIGN_OR_RETURN(const std::set<int64_t> terms, TermsIn(folder));
  if (*terms.rbegin() != term) return taken;
  for (const int64_t earlier : terms) {
    if (earlier == term) break;
    PARLEY_RETURN_IF_ERROR(DeleteTerm(FolderOfTerm(folder, earlier)));
  }
  PARLEY_RETURN_IF_ERROR(DeleteRemains(folder));
  return absl::WrapUnique(new Fence(folder, term, std::move(on_lost)));
}

Fence::Fence(const std::string& folder, int64_t term,
             std::function<void()> on_lost)
    : root_(NormalFolderPath(folder)),
      own_(FolderOfTerm(folder, term)),
      term_(term),
      on_lost_(std::move(on_lost)) {
  PARLEY_CHECK(current_fence.exchange(this) == nullptr);
}

Fence::~Fence() { current_fence = nullptr; }

const Fence* Fence::Around(const std::string& path) {
  const Fence* const fence = current_fence;
  return fence != nullptr && NormalFolderPath(path).starts_with(fence->root_)
             ? fence
             : nullptr;
}

absl::Status Fence::DetachFiles(absl::Span<const char* const> names,
                                const char* final) const {
  PARLEY_ASSIGN_OR_RETURN(auto folders, EntriesOf(root_));
  std::erase_if(folders, [final](const std::filesystem::path& entry) {
    std::error_code ignored;
    return !std::filesystem::is_directory(entry, ignored) ||
           std::filesystem::exists(entry / final, ignored);
  });
  folders.emplace_back(root_);
  for (const std::filesystem::path& folder : folders) {
    for (const char* const name : names) {
      const std::string path = folder / name;
      if (access(path.c_str(), F_OK) != 0) continue;
      PARLEY_RETURN_IF_ERROR(ReplaceWithCopy(path, path));
    }
  }
  return absl::OkStatus();
}

absl::Status Fence::Check() const {
  // Unlike stat, this makes an NFS client ask its server.
  const int fd = open(own_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd >= 0) {
    close(fd);
    return absl::OkStatus();
  }
  if (errno != ENOENT && errno != ESTALE) {
    return absl::ErrnoToStatus(errno, "cannot open " + own_);
  }
  on_lost_();
  return absl::AbortedError("another coordinator has taken over " + root_);
}

std::string Fence::NewPath() const { return absl::StrCat(own_, "/", ++paths_); }

absl::StatusOr<std::unique_ptr<Candidacy>> Candidacy::Create(
    const std::string& folder) {
  PARLEY_RETURN_IF_ERROR(MakeFolders(folder + kTermsFolder));
  const std::string path = folder + kTermsFolder + kCandidatesFile;
  const int fd = open(path.c_str(), O_RDONLY | O_CREAT | O_CLOEXEC, 0644);
  if (fd < 0) return FileError("write", path);
  auto candidacy = absl::WrapUnique(new Candidacy(fd));
  // Unlike a flock, this lock can be tested without taking it.
  struct flock lock = {};
  lock.l_type = F_RDLCK;
  if (fcntl(fd, F_OFD_SETLK, &lock) != 0) {
    LogWarning(FileError("lock", path).message(),
               "; commands that name the folder will not wait for a takeover");
  }
  return candidacy;
}

bool Candidacy::ExistsIn(const std::string& folder) {
  const std::string path = folder + kTermsFolder + kCandidatesFile;
  const int fd = open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  if (fd < 0) return false;
  struct flock lock = {};
  lock.l_type = F_WRLCK;
  const bool held =
      fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
  close(fd);
  return held;
}

Candidacy::~Candidacy() { close(fd_); }

}  // namespace parley
