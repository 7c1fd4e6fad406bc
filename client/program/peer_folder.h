// The folder of a peer without a coordinator, and where that peer resumes.
#ifndef PARLEY_CLIENT_PROGRAM_PEER_FOLDER_H_
#define PARLEY_CLIENT_PROGRAM_PEER_FOLDER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/gossip/checkpoints/checkpoint_store.h"
#include "client/gossip/checkpoints/resume_point.h"
#include "client/gossip/gossip_driver.h"
#include "common/files/file_io.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Locks the folder while it lives. client/state/FORMAT.md describes the files.
// Thread-compatible.
class PeerFolder {
 public:
  // Returns whether the folder was used with this run file, apart from `stop`.
  static bool HasRunFile(const std::string& path, v1::RunConfig written);

  // Returns FailedPrecondition if the folder has another run, or has this one
  // finished.
  static absl::Status Check(const std::string& path,
                            const v1::RunConfig& config);
  // Writes the run file with its defaults, and as its user has `written` it.
  // Returns FailedPrecondition if the folder is in use.
  static absl::StatusOr<std::unique_ptr<PeerFolder>> Open(
      const std::string& path, uint64_t training_hash,
      const std::string& filled, const std::string& written);

  uint64_t run_id() const {
    return record_.run_id;
  }  // Drawn at the first start.
  CheckpointStore* checkpoints() const { return checkpoints_.get(); }
  std::vector<int64_t> CheckpointRounds() const;

  // Returns where a process that has just started begins.
  const ResumePoint& first_point() const { return first_point_; }
  // Records that the peer starts at `point`, and sets up `node` for that.
  absl::Status StartAt(const ResumePoint& point, GossipDriverOptions* node);
  // Records that the run has ended with its result after `rounds` rounds.
  absl::Status MarkFinished(int64_t rounds);

 private:
  struct Record {
    uint64_t training_hash = 0;
    uint64_t run_id = 0;
    int64_t epoch = 0;
    int64_t round = 0;
    int64_t restarts = 0;  // Of the process, after that round.
    int64_t finished = 0;  // The rounds of a finished run, or 0.
  };

  PeerFolder() = default;
  static absl::StatusOr<Record> ReadRecord(const std::string& path);
  absl::Status WriteRecord() const;

  std::string path_;
  std::unique_ptr<FolderLock> lock_;
  std::unique_ptr<CheckpointStore> checkpoints_;
  Record record_;
  ResumePoint first_point_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_PEER_FOLDER_H_
