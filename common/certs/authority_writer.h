// Exclusive access for changing an authority's folder.
#ifndef PARLEY_COMMON_CERTS_AUTHORITY_WRITER_H_
#define PARLEY_COMMON_CERTS_AUTHORITY_WRITER_H_

#include <sys/types.h>

#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace parley {

// Holds the folder's lock while it exists. Any process breaks the lock of a
// writer that hangs. That is safe because each writer renames its files through
// a private folder, which the next writer takes away: to the others, a writer
// that continues later looks like one that has crashed.
//
// The files belong to the folder's owner even if root writes them, and their
// modes ignore the umask, so that the coordinator can read them. File names are
// relative to the folder. Thread-compatible.
class AuthorityWriter {
 public:
  // Breaks the lock if its holder makes no progress for `patience`. Returns
  // FailedPrecondition if others keep the folder busy for three times as long.
  static absl::StatusOr<std::unique_ptr<AuthorityWriter>> Lock(
      const std::string& folder, absl::Duration patience = absl::Seconds(10));
  ~AuthorityWriter();
  AuthorityWriter(const AuthorityWriter&) = delete;
  AuthorityWriter& operator=(const AuthorityWriter&) = delete;

  // Both are atomic and durable. Replace creates a missing subfolder, and makes
  // a file that ends in ".key" private. Remove accepts a missing file.
  absl::Status Replace(const std::string& file, absl::string_view text) const;
  absl::Status Remove(const std::string& file) const;
  // This is faster than Replace, but not atomic, and a writer that has lost its
  // lock may complete it. Use it only if surplus text does no harm.
  absl::Status Append(const std::string& file, absl::string_view text) const;

  // Call this during long work. Returns Aborted if the lock has been broken.
  absl::Status KeepAlive() const;

 private:
  explicit AuthorityWriter(std::string folder) : folder_(std::move(folder)) {}

  absl::Status AwaitLock(absl::Duration patience);
  absl::Status EndOtherWriters();
  absl::Status MakeSubfolder(const std::string& path) const;
  absl::Status GiveToOwner(int fd, mode_t mode, const std::string& path) const;

  const std::string folder_;
  std::string own_;        // The private folder.
  absl::Status writable_;  // A full disk fails only the writes.
  int lock_ = -1;
};

}  // namespace parley

#endif  // PARLEY_COMMON_CERTS_AUTHORITY_WRITER_H_
