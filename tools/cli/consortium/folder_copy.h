// Copies files into a new folder, with checksums, for backups and restores.
#ifndef PARLEY_TOOLS_CLI_CONSORTIUM_FOLDER_COPY_H_
#define PARLEY_TOOLS_CLI_CONSORTIUM_FOLDER_COPY_H_

#include <sys/stat.h>

#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/files/file_io.h"

namespace parley {

// A backup's list of files, in the format of sha256sum. It is written last.
inline constexpr char kChecksumsFile[] = "/SHA256SUMS";

// Removes what it has made unless Finish succeeds. Until then, the folder has
// the file kBackupTime, so `parley serve` refuses it. Thread-compatible.
class FolderCopy {
 public:
  // Returns AlreadyExists unless `folder` is missing or empty.
  static absl::StatusOr<std::unique_ptr<FolderCopy>> Create(
      const std::string& folder);
  ~FolderCopy();
  FolderCopy(const FolderCopy&) = delete;
  FolderCopy& operator=(const FolderCopy&) = delete;

  const std::string& folder() const { return folder_; }

  // Copies the bytes that `source` had when it was opened to the relative path
  // `file`, with the mode and time in `info`. Returns their SHA-256.
  absl::StatusOr<std::string> Add(const std::string& file,
                                  const FileReader& source,
                                  const struct stat& info) const;

  // Gives the files to the folder's owner, and makes them durable.
  absl::Status Finish();

 private:
  FolderCopy(std::string folder, bool existed)
      : folder_(std::move(folder)), existed_(existed) {}

  const std::string folder_;
  const bool existed_;
  bool finished_ = false;
};

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_CONSORTIUM_FOLDER_COPY_H_
