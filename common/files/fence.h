// Keeps a process from changing a shared folder once another has taken it over,
// even if it was paused in the middle of a write.
#ifndef PARLEY_COMMON_FILES_FENCE_H_
#define PARLEY_COMMON_FILES_FENCE_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"

namespace parley {

// The subfolder that has a folder for the latest term.
inline constexpr char kTermsFolder[] = "/.terms";

// Each owner of the folder has a term, and a private folder for it. While a
// Fence exists, file_io.h replaces and removes the folder's files only by
// renaming them out of and into that private folder. A successor deletes it, so
// the file system itself refuses all later renames. Files that are appended to
// are replaced by copies, so an earlier owner's descriptors lead nowhere.
//
// A process has at most one Fence, which must outlive all of its writes.
// Thread-safe.
class Fence {
 public:
  // Returns 0 if the folder has never had a Fence.
  static absl::StatusOr<int64_t> LatestTerm(const std::string& folder);
  static std::string FolderOfTerm(const std::string& folder, int64_t term);

  // Takes the folder over, and ends all earlier terms. Returns Aborted if the
  // term or a later one has begun already. `on_lost` is called by each thread
  // that finds that this term has ended in turn, and need not return.
  static absl::StatusOr<std::unique_ptr<Fence>> Create(
      const std::string& folder, int64_t term, std::function<void()> on_lost);

  ~Fence();
  Fence(const Fence&) = delete;
  Fence& operator=(const Fence&) = delete;

  // Returns the process's Fence if the path lies in its folder, or else null.
  static const Fence* Around(const std::string& path);

  // Replaces the files with these names, in the folder and in those subfolders
  // that lack the file `final`, by copies. Call it before reading them.
  absl::Status DetachFiles(absl::Span<const char* const> names,
                           const char* final) const;

  // Returns Aborted, after calling `on_lost`, if the term has ended.
  absl::Status Check() const;

  // Returns an unused path in the private folder.
  std::string NewPath() const;

  int64_t term() const { return term_; }

 private:
  Fence(const std::string& folder, int64_t term, std::function<void()> on_lost);

  const std::string root_;  // Absolute, with a final slash.
  const std::string own_;
  const int64_t term_;
  const std::function<void()> on_lost_;
  mutable std::atomic<int64_t> paths_ = 0;
};

// Shows, while it exists, that this process leads in a folder or is ready to.
// Commands then know that it is worth waiting for a leader.
class Candidacy {
 public:
  static absl::StatusOr<std::unique_ptr<Candidacy>> Create(
      const std::string& folder);
  static bool ExistsIn(const std::string& folder);

  ~Candidacy();
  Candidacy(const Candidacy&) = delete;
  Candidacy& operator=(const Candidacy&) = delete;

 private:
  explicit Candidacy(int fd) : fd_(fd) {}

  const int fd_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_FILES_FENCE_H_
