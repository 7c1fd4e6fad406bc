// The files in which a peer keeps its checkpoints of one run.
#ifndef PARLEY_CLIENT_GOSSIP_CHECKPOINTS_CHECKPOINT_STORE_H_
#define PARLEY_CLIENT_GOSSIP_CHECKPOINTS_CHECKPOINT_STORE_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/gossip/checkpoints/state_visitor.h"
#include "common/base/mutex.h"
#include "common/files/file_io.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// client/state/FORMAT.md gives the format. The state passes through no buffer,
// so a checkpoint needs no copy of the model. Thread-safe.
class CheckpointStore {
 public:
  using Visit = absl::FunctionRef<void(StateVisitor&)>;
  using OnChange = std::function<void(const std::vector<v1::PeerCheckpoint>&)>;

  // Reads all checkpoints in `folder`, which need not exist, and sets damaged
  // ones aside with a warning. `on_change` may be null; it is called without a
  // lock whenever List may have changed. Returns any error of the file system.
  static absl::StatusOr<std::unique_ptr<CheckpointStore>> Open(
      std::string folder, OnChange on_change = nullptr);

  // Returns the checkpoints that are on the disk, oldest first.
  std::vector<v1::PeerCheckpoint> List() const;

  // Notes the loss that the peer has reported for its latest round. The heads
  // of later files have it, for a process that finds them after a restart.
  void NoteLoss(double loss, double rows);

  // Writes a file without waiting for the disk. It is a checkpoint only after
  // Commit, which does wait. The state may change during Commit.
  absl::StatusOr<std::unique_ptr<FileReplacer>> Write(
      const v1::PeerCheckpoint& head, Visit visit) const;
  absl::Status Commit(const v1::PeerCheckpoint& head, FileReplacer& file);

  // Reads the state, and deletes all later checkpoints, since the run continues
  // from this one. Returns DataLoss if the file is damaged or is for another
  // model or algorithm.
  absl::Status Load(const v1::PeerCheckpoint& head, Visit visit);

  // Performs gossip_effect::Prune for `epoch`. If the stable checkpoint is
  // missing here, the others stay.
  void Prune(int64_t epoch, int64_t stable, int64_t before);
  // Deletes all checkpoints but the newest.
  void KeepNewest();
  void Clear();

 private:
  CheckpointStore(std::string folder, OnChange on_change)
      : folder_(std::move(folder)), on_change_(std::move(on_change)) {}

  std::string PathOf(const v1::PeerCheckpoint& head) const;
  void RemoveIf(absl::FunctionRef<bool(const v1::PeerCheckpoint&)> unwanted);

  const std::string folder_;
  const OnChange on_change_;
  mutable Mutex mu_;
  std::vector<v1::PeerCheckpoint> heads_ GUARDED_BY(mu_);
  v1::PeerCheckpoint noted_ GUARDED_BY(mu_);  // Only its losses and rows.
};

inline bool SameCut(const v1::PeerCheckpoint& a, const v1::PeerCheckpoint& b) {
  return a.epoch() == b.epoch() && a.round() == b.round();
}

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_CHECKPOINTS_CHECKPOINT_STORE_H_
