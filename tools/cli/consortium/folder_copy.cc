#include "tools/cli/consortium/folder_copy.h"

#include <fcntl.h>
#include <openssl/evp.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <filesystem>
#include <system_error>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/memory/memory.h"
#include "absl/strings/escaping.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/files/private_file.h"
#include "common/rpc/tls/openssl_ptr.h"
#include "tools/shared/consortium_folder.h"

namespace parley {
namespace {

constexpr char kMountRemains[] = "lost+found";  // An empty volume has it.

}  // namespace

absl::StatusOr<std::unique_ptr<FolderCopy>> FolderCopy::Create(
    const std::string& folder) {
  const absl::Status taken = absl::AlreadyExistsError(
      folder + " is not empty; name a new folder, or move this one away");
  PARLEY_ASSIGN_OR_RETURN(auto names, ListFolderEntries(folder));
  std::erase(names, kMountRemains);
  if (!names.empty()) return taken;
  const bool existed = IsPresent(folder);
  PARLEY_RETURN_IF_ERROR(MakePrivateFolder(folder));
  const std::string mark = folder + kBackupTime;
  const int fd =
      open(mark.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
  if (fd < 0) return errno == EEXIST ? taken : FileError("write", mark);
  close(fd);
  chmod(folder.c_str(),
        0700);  // Keys stay private even if this is not allowed.
  return absl::WrapUnique(new FolderCopy(folder, existed));
}

FolderCopy::~FolderCopy() {
  if (finished_) return;
  std::error_code ignored;
  for (const std::string& name :
       ListFolderEntries(folder_).value_or(std::vector<std::string>())) {
    if (name != kMountRemains) {
      std::filesystem::remove_all(folder_ + "/" + name, ignored);
    }
  }
  if (!existed_) rmdir(folder_.c_str());
}

absl::StatusOr<std::string> FolderCopy::Add(const std::string& file,
                                            const FileReader& source,
                                            const struct stat& info) const {
  constexpr uint64_t kBlockBytes = 1 << 20;
  const std::filesystem::path path = folder_ + "/" + file;
  PARLEY_RETURN_IF_ERROR(MakeFolders(path.parent_path()));
  // The medium of a backup may have lost the modes.
  const bool is_secret = file.ends_with(".key") || file.ends_with(".kit") ||
                         "/" + file == kServeTokens;
  const int fd =
      open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC,
           is_secret ? 0600 : (info.st_mode & 0755) | 0600);
  if (fd < 0) return FileError("write", path);
  const absl::Cleanup closer = [fd] { close(fd); };
  const OpensslPtr<EVP_MD_CTX, EVP_MD_CTX_free> hash(EVP_MD_CTX_new());
  PARLEY_CHECK(EVP_DigestInit(hash.get(), EVP_sha256()) == 1);
  for (uint64_t at = 0; at < source.size(); at += kBlockBytes) {
    PARLEY_ASSIGN_OR_RETURN(
        const std::string block,
        source.Read(at, std::min(kBlockBytes, source.size() - at)));
    EVP_DigestUpdate(hash.get(), block.data(), block.size());
    PARLEY_RETURN_IF_ERROR(WriteFully(fd, path, block));
  }
  // The times order the runs of earlier releases.
  futimens(fd, std::array{info.st_atim, info.st_mtim}.data());
  std::string digest(32, '\0');
  EVP_DigestFinal(hash.get(), reinterpret_cast<unsigned char*>(digest.data()),
                  nullptr);
  return absl::BytesToHexString(digest);
}

absl::Status FolderCopy::Finish() {
  const int fd = open(folder_.c_str(), O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return FileError("open", folder_);
  const absl::Cleanup closer = [fd] { close(fd); };
  if (struct stat owner = {};
      geteuid() == 0 && fstat(fd, &owner) == 0 && owner.st_uid != 0) {
    std::error_code error;
    for (std::filesystem::recursive_directory_iterator it(folder_, error), end;
         !error && it != end; it.increment(error)) {
      if (lchown(it->path().c_str(), owner.st_uid, owner.st_gid) != 0) {
        return FileError("set the owner of", it->path());
      }
    }
    if (error)
      return absl::ErrnoToStatus(error.value(), "cannot read " + folder_);
  }
  if (syncfs(fd) != 0) return FileError("write", folder_);
  finished_ = true;
  return absl::OkStatus();
}

}  // namespace parley
