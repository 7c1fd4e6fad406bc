// Performs the TransferScheduler's effects: it connects transports to the
// model's tensors and to the staging area, and aborts transfers that stall.
#ifndef PARLEY_SERVER_TRANSFER_TRANSFER_DRIVER_H_
#define PARLEY_SERVER_TRANSFER_TRANSFER_DRIVER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/time/time.h"
#include "common/base/clock.h"
#include "parley/v1/run.pb.h"
#include "server/run/coordinator.h"
#include "server/run/work_lane.h"
#include "server/transfer/staging.h"
#include "server/transfer/transfer_events.h"
#include "server/transfer/transfer_pipe.h"

namespace parley {

// All methods but Close run on the host's sequence.
class TransferDriver {
 public:
  class Host {
   public:
    virtual ~Host() = default;
    // Runs `f` on the sequence, unless the host is closing. Thread-safe.
    virtual void Post(Closure f) = 0;
    virtual void OnTransferEvent(TransferEvent event) = 0;
    // Returns the named tensors, or nothing while they are being changed.
    virtual SharedTensors Tensors(const std::vector<std::string>& names) = 0;
    // Returns whether staging space is about to be freed, in which case the
    // host calls OnSpaceFreed afterwards.
    virtual bool FreeSpace() = 0;
  };

  // Updates that exceed the memory limit are staged in `folder`.
  TransferDriver(const v1::RunConfig& config, const std::string& folder,
                 v1::Encoding down, Clock* clock, Sequence* sequence,
                 Host* host);
  void Close() { stall_timer_.Close(); }
  // From now on, updates are coded.
  void ExpectCoded(std::vector<Codec> codecs) {
    staging_.ExpectCoded(std::move(codecs));
  }

  void OpenDownload(v1::DownloadRequest request,
                    Coordinator::DownloadReady ready,
                    Coordinator::BreakOff break_off);
  void OpenUpload(v1::TransferHeader header, Coordinator::UploadReady ready,
                  Coordinator::BreakOff break_off);

  void Perform(effect::AnswerTransfer& e);
  void Perform(effect::CancelTransfer& e);
  void Perform(effect::OpenStaging& e);
  void Perform(effect::StageChunks& e);
  void Perform(effect::DropStaging& e);

  // Takes a complete update out of the staging area.
  std::shared_ptr<StagedUpdate> Take(UpdateId update);
  void OnSpaceFreed();

  // The number of downloads that read the host's current tensors.
  int64_t readers() const { return readers_; }
  // Call this before every change of the tensors. It resets their checksums and
  // readers(). If downloads are running, the host must change only a copy.
  void ForgetReaders();

 private:
  struct Transfer {
    Coordinator::DownloadReady download = {};  // One of the two is set until
    Coordinator::UploadReady upload = {};      // the transfer begins.
    Coordinator::BreakOff break_off = {};
    std::shared_ptr<TransferState> state = std::make_shared<TransferState>();
    absl::Time progress = absl::InfiniteFuture();  // When it last moved.
    uint64_t moved = 0;
    bool downloading = false;
    std::optional<uint64_t> generation = {};  // Of a download's tensors.
  };

  void BeginDownload(const effect::AnswerTransfer& answer);
  void BeginUpload(const effect::AnswerTransfer& answer);
  void End(const event::TransferEnded& ended);
  void Abort(TransferId id, const absl::Status& why);
  void AbortStalled();

  const v1::Encoding down_;
  const absl::Duration stall_time_;
  Clock* const clock_;
  Host& host_;
  RegionPool regions_;
  StagingArea staging_;

  TransferId last_transfer_ = 0;
  absl::flat_hash_map<TransferId, Transfer> unanswered_;
  absl::flat_hash_map<TransferId, Transfer> admitted_;
  absl::flat_hash_map<UpdateId, v1::UpdateReady> announced_;  // No space yet.
  std::vector<effect::AnswerTransfer> awaiting_space_;
  uint64_t generation_ = 0;
  // All downloads of the current tensors share these.
  std::shared_ptr<SharedChecksums> checksums_ =
      std::make_shared<SharedChecksums>();
  int64_t readers_ = 0;
  SequenceTimer stall_timer_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_TRANSFER_TRANSFER_DRIVER_H_
