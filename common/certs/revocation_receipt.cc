#include "common/certs/revocation_receipt.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>
#include <vector>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/rpc/tls/public_key.h"

namespace parley {
namespace {

constexpr char kReceiptsFolder[] = "/.coordinators/";

// Returns the contents of the receipts that a coordinator has locked.
absl::StatusOr<std::vector<std::string>> ReadLiveReceipts(
    const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(const auto names, ListFolderEntries(folder));
  std::vector<std::string> receipts;
  for (const std::string& name : names) {
    const std::string path = folder + name;
    const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT) continue;
    if (fd < 0) return FileError("read", path);
    // NFS keeps a deposed coordinator's deleted file as ".nfs...".
    if (!name.starts_with(".") && flock(fd, LOCK_SH | LOCK_NB) != 0) {
      receipts.push_back(ReadWhole(path).value_or(""));
    }
    close(fd);
  }
  return receipts;
}

}  // namespace

absl::StatusOr<std::unique_ptr<RevocationReceipt>> RevocationReceipt::Create(
    const std::string& authority, const std::string& folder) {
  // Machines may mount the two folders in different places.
  std::error_code ignored;
  const std::string path =
      authority + kReceiptsFolder +
      Sha256Hex(std::filesystem::relative(folder, authority, ignored).string());
  PARLEY_RETURN_IF_ERROR(MakeFolders(authority + kReceiptsFolder));
  unlink(path.c_str());
  const int fd =
      open(path.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
  if (fd < 0) return FileError("write", path);
  auto receipt = absl::WrapUnique(new RevocationReceipt(path, folder, fd));
  if (flock(fd, LOCK_EX) != 0) return FileError("lock", path);
  receipt->Confirm("").IgnoreError();  // This only states the folder.
  return receipt;
}

RevocationReceipt::~RevocationReceipt() { close(fd_); }

absl::Status RevocationReceipt::Confirm(const std::string& lists) const {
  lseek(fd_, 0, SEEK_SET);
  PARLEY_RETURN_IF_ERROR(
      WriteFully(fd_, path_, Sha256Hex(lists) + " " + folder_));
  return fsync(fd_) == 0 ? absl::OkStatus() : FileError("write", path_);
}

absl::StatusOr<int> RevocationReceipt::AwaitAll(const std::string& authority,
                                                absl::Duration patience) {
  for (const absl::Time end = absl::Now() + patience;;
       absl::SleepFor(absl::Milliseconds(20))) {
    PARLEY_ASSIGN_OR_RETURN(const std::string lists,
                            ReadWhole(authority + "/crl.pem"));
    PARLEY_ASSIGN_OR_RETURN(const auto receipts,
                            ReadLiveReceipts(authority + kReceiptsFolder));
    const auto late =
        std::ranges::find_if(receipts, [&](const std::string& receipt) {
          return !receipt.starts_with(Sha256Hex(lists));
        });
    if (late == receipts.end()) return static_cast<int>(receipts.size());
    if (absl::Now() < end) continue;
    return absl::DeadlineExceededError(absl::StrCat(
        "the coordinator of ",
        Printable(late->substr(late->find(' ') + 1), 1000), " has not loaded ",
        authority,
        "/crl.pem: it hangs, cannot read that file, or has another --tls-crl"));
  }
}

}  // namespace parley
