// The folder of a coordinator's queue: a folder a run, and the order of those
// that are not over.
#ifndef PARLEY_SERVER_HOST_QUEUE_FOLDER_H_
#define PARLEY_SERVER_HOST_QUEUE_FOLDER_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/config/run_text.h"
#include "common/files/file_io.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr char kQueueFile[] = "queue";
// In a run's folder: who submitted it. Not there where nobody knows.
inline constexpr char kSubmitterFile[] = "submitted_by";
// In a run's folder, from a request to stop until the run has ended: the
// reason.
inline constexpr char kStopFile[] = "stop_requested";

// Returns that file's name, or an empty string if the run's folder has none.
std::string ReadSubmitter(const std::string& folder);

// Loads the run file of a run's folder, and checks that it is that run's.
absl::StatusOr<v1::RunConfig> LoadQueuedRun(const std::string& folder);

// Locks the folder while it lives. Blocks on the disk; one call at a time.
class QueueFolder {
 public:
  // FailedPrecondition: another coordinator has it. Any code of the file
  // system.
  static absl::StatusOr<std::unique_ptr<QueueFolder>> Open(
      const std::string& path);
  QueueFolder(const QueueFolder&) = delete;
  QueueFolder& operator=(const QueueFolder&) = delete;

  const std::string& path() const { return path_; }
  std::string FolderOf(const std::string& run) const;

  // The runs that the file `queue` names and that are not over, in its order.
  // Those whose files are damaged are passed over, with a word in the log, and
  // stay in the queue for the next start.
  absl::StatusOr<std::vector<v1::RunConfig>> Unfinished();
  // Returns those runs as failed ones, with the reason.
  const std::vector<v1::RunStatus>& unloadable() const { return unloadable_; }
  // Writes what is missing of those that are over: their coordinator died on
  // it. They stay in the queue until then. An error: the disk is full.
  absl::Status CompleteEnds();

  // Whether the run's folder says that it is over, or somebody removed it.
  bool IsOver(const std::string& run) const;

  // Makes a folder NAME-N for the run, with a name that the queue has never
  // given out, names the run so, and writes its written.textproto and
  // run.textproto, and who submitted it when. InvalidArgument: a name that is
  // too long for that. Where they cannot be written no folder is left.
  absl::Status Add(WrittenRun* run, const std::string& submitted_by = "") const;

  // Marks an ended gossip run as unfinished, and returns it. Returns
  // FailedPrecondition if the run cannot be resumed in a queue.
  absl::StatusOr<v1::RunConfig> Reopen(const std::string& run) const;

  // As it was given to Add.
  std::string SubmitterOf(const std::string& run) const;

  // Takes the folder of a run away again that Add made, and that nobody was
  // promised.
  void Drop(const std::string& run) const;

  // Replaces the file `queue`, where it would change.
  absl::Status Save(const std::vector<std::string>& runs) const;

  // How a run ended that never began.
  absl::Status WriteEnd(const v1::RunStatus& status) const;

 private:
  QueueFolder(std::string path, std::unique_ptr<FolderLock> lock)
      : path_(std::move(path)), lock_(std::move(lock)) {}

  const std::string path_;
  const std::unique_ptr<FolderLock> lock_;
  std::vector<v1::RunStatus> unloadable_;  // by Unfinished
  std::vector<std::string> to_complete_;   // their ends
};

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_QUEUE_FOLDER_H_
