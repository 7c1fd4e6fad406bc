// Decides when each task's payloads are downloaded and uploaded: a limited
// number of permits in each direction, upload grants, and retries.
#ifndef PARLEY_SERVER_TRANSFER_TRANSFER_SCHEDULER_H_
#define PARLEY_SERVER_TRANSFER_TRANSFER_SCHEDULER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/time/time.h"
#include "server/registry/registry.h"
#include "server/run/outbox.h"
#include "server/transfer/transfer_events.h"

namespace parley {

// A pure part of a machine, shared by all its phases. Older lanes get permits
// first. Not thread-safe.
class TransferScheduler {
 public:
  // A client that does not use its upload grant within this time moves to the
  // back of the queue. After kMaxMisses in a row, its update is refused.
  static constexpr absl::Duration kGrantTime = absl::Seconds(5);
  static constexpr int kMaxMisses = 10;

  // Learns how uploads end. It may call back into the scheduler.
  class Listener {
   public:
    virtual ~Listener() = default;
    virtual void OnUploaded(size_t slot) = 0;
    virtual void OnUploadRefused(size_t slot, const absl::Status& error) = 0;
    // The staging area is full. The lane waits until WakeStarved or Wake.
    virtual void OnNoSpace(size_t slot) = 0;
  };

  // The transfers of one task. Only the scheduler changes a lane. Its owner
  // must not move it, and must Reset it before destroying it.
  struct Lane {
    Listener* listener = nullptr;
    size_t slot = 0;
    uint64_t order = 0;
    bool paused = false;  // The client is lost.

    TransferId download = 0;
    bool download_runs = false;
    bool download_began = false;
    uint64_t download_offset = 0;
    std::vector<std::string> payloads;
    std::optional<SharedBytes> chain;  // Until the download begins.

    const v1::UpdateReady* answer = nullptr;  // Null until it is announced.
    bool expected = false;                    // Some bytes are still missing.
    UpdateId update = 0;                      // 0 if nothing is staged.
    uint64_t staged = 0;
    uint64_t total = 0;
    TransferId upload = 0;
    bool upload_runs = false;
    bool granted = false;  // It holds a permit, but has not begun to upload.
    std::optional<uint64_t> granted_offset;
    int misses = 0;  // Unused grants and uploads without progress, in a row.
    int bad_checksums = 0;
    int rank = 0;  // In the upload queue.
    absl::Time retry_at = absl::InfinitePast();
    absl::Time timer = absl::InfiniteFuture();  // The grant's end, or a retry.
    bool starved = false;
  };

  // Borrows `registry` and `out`. `emit` adds an effect to the machine's step.
  TransferScheduler(int permits, Registry* registry, RunOutbox* out,
                    std::function<void(TransferEffect)> emit);

  void Open(Lane& lane, Listener* listener, size_t slot);

  // Queues a download of the task's payloads, or of `chain` if it is set, in
  // place of an earlier one.
  void RequestDownload(Lane& lane, TransferId transfer, const v1::Task& task,
                       std::optional<SharedBytes> chain, uint64_t offset);
  // Starts to collect the payloads of `answer`, which must outlive the next
  // Reset. `chunks` are those that came with it, if any.
  void Expect(Lane& lane, const v1::UpdateReady* answer, InlineChunks chunks);
  void RequestUpload(Lane& lane, TransferId transfer);
  void Refuse(TransferId transfer, absl::Status why);

  void OnDisconnected(Lane& lane);
  void OnReconnected(Lane& lane);
  // Stops the transfers of a lost client, but keeps what is staged.
  void Pause(Lane& lane);
  void Unpause(Lane& lane) { lane.paused = false; }
  // Stops the lane's transfers and drops what is staged.
  void Reset(Lane& lane);
  // Returns the complete update, which the caller then owns; 0 if there is
  // none.
  UpdateId Release(Lane& lane) { return std::exchange(lane.update, 0); }
  // Frees the lane's staging space. The client uploads again after a wake-up.
  void Evict(Lane& lane);
  void Wake(Lane& lane);
  void WakeStarved();

  void On(const event::TransferEnded& ended);
  void On(const event::ChunksStaged& staged);
  // Handles expired timers and hands out free permits. Call it after each
  // event.
  void Pump();
  absl::Time NextTimer() const;

  int permits() const { return permits_; }  // In each direction.
  void CountInlineDownload(uint64_t bytes) { bytes_down_ += bytes; }
  void CountInlineUpload(uint64_t bytes) { bytes_up_ += bytes; }
  uint64_t bytes_up() const { return bytes_up_; }
  uint64_t bytes_down() const { return bytes_down_; }

 private:
  // A running transfer keeps its permit until the driver reports its end, even
  // if it no longer has a lane.
  struct Running {
    bool upload;
    Lane* lane;
  };

  void QueueUpload(Lane& lane);
  void WithdrawUpload(Lane& lane) { uploads_.erase({lane.rank, lane.order}); }
  void WantUpload(Lane& lane);
  void OpenStaging(Lane& lane);
  void BeginUpload(Lane& lane);
  void Grant(Lane& lane);
  void DropGrant(Lane& lane);
  void DropStaging(Lane& lane);
  void OnUploadEnded(Lane& lane, const absl::Status& status, uint64_t staged);
  void Miss(Lane& lane);
  void Starve(Lane& lane);
  void End(TransferId& transfer, bool& runs, bool cancel);
  void Dequeue(Lane& lane);
  void SetTimer(Lane& lane, absl::Time when);
  // Returns the lane's client if it is connected, and otherwise null.
  const Client* Connected(const Lane& lane) const;

  const int permits_;
  Registry& registry_;
  RunOutbox& out_;
  const std::function<void(TransferEffect)> emit_;

  int free_downloads_;
  int free_uploads_;
  uint64_t last_lane_ = 0;
  UpdateId last_update_ = 0;
  uint64_t bytes_up_ = 0;
  uint64_t bytes_down_ = 0;

  // The ordered maps end their keys with Lane::order.
  std::map<uint64_t, Lane*> downloads_;
  std::map<std::pair<int, uint64_t>, Lane*> uploads_;
  std::map<uint64_t, Lane*> starved_;
  std::map<std::pair<absl::Time, uint64_t>, Lane*> timers_;
  absl::flat_hash_map<TransferId, Running> running_;
  absl::flat_hash_map<UpdateId, Lane*> staging_chunks_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_TRANSFER_TRANSFER_SCHEDULER_H_
