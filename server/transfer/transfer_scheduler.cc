#include "server/transfer/transfer_scheduler.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

constexpr int kMaxBadChecksums = 3;  // For one update.

// The pause after an upload that made no progress.
absl::Duration RetryPause(int misses) {
  return std::min(absl::Seconds(10),
                  absl::Milliseconds(250) * (1 << std::min(misses, 6)));
}

}  // namespace

TransferScheduler::TransferScheduler(int permits, Registry* registry,
                                     RunOutbox* out,
                                     std::function<void(TransferEffect)> emit)
    : permits_(permits),
      registry_(*registry),
      out_(*out),
      emit_(std::move(emit)),
      free_downloads_(permits),
      free_uploads_(permits) {}

void TransferScheduler::Open(Lane& lane, Listener* listener, size_t slot) {
  lane.listener = listener;
  lane.slot = slot;
  lane.order = ++last_lane_;
}

const Client* TransferScheduler::Connected(const Lane& lane) const {
  const Client* client = registry_.Find(lane.answer->task().client());
  return client != nullptr && client->session != 0 ? client : nullptr;
}

void TransferScheduler::Refuse(TransferId transfer, absl::Status why) {
  emit_(effect::AnswerTransfer{transfer, std::move(why)});
}

void TransferScheduler::RequestDownload(Lane& lane, TransferId transfer,
                                        const v1::Task& task,
                                        std::optional<SharedBytes> chain,
                                        uint64_t offset) {
  const uint64_t total = chain ? chain->bytes.size() : BytesOf(task.payloads());
  if (offset > total) {
    return Refuse(transfer,
                  absl::InvalidArgumentError(absl::StrCat(
                      "protocol error (a bug or a Parley version mismatch): "
                      "the download's offset ",
                      offset, " exceeds the ", total, " bytes of model data")));
  }
  End(lane.download, lane.download_runs, /*cancel=*/true);
  lane.download = transfer;
  lane.download_offset = offset;
  lane.chain = std::move(chain);
  lane.payloads.clear();
  for (const v1::Payload& payload : task.payloads()) {
    lane.payloads.push_back(payload.name());
  }
  downloads_[lane.order] = &lane;
}

void TransferScheduler::Expect(Lane& lane, const v1::UpdateReady* answer,
                               InlineChunks chunks) {
  lane.answer = answer;
  lane.expected = true;
  lane.total = BytesOf(answer->payloads());
  lane.staged = 0;
  lane.misses = lane.bad_checksums = 0;
  lane.retry_at = absl::InfinitePast();
  if (chunks.empty()) return WantUpload(lane);
  OpenStaging(lane);
  staging_chunks_[lane.update] = &lane;
  emit_(effect::StageChunks{lane.update, std::move(chunks)});
}

void TransferScheduler::RequestUpload(Lane& lane, TransferId transfer) {
  if (lane.upload != 0 || lane.granted_offset != lane.staged) {
    return Refuse(transfer,
                  absl::FailedPreconditionError(
                      "the upload was not granted by the coordinator; the "
                      "client must wait for its turn (GrantUpload) and start "
                      "at the offset given there"));
  }
  lane.upload = transfer;
  if (std::exchange(lane.granted, false)) {
    // The grant's permit passes to the transfer.
    SetTimer(lane, absl::InfiniteFuture());
    BeginUpload(lane);
  } else {  // The grant has expired.
    QueueUpload(lane);
  }
}

void TransferScheduler::QueueUpload(Lane& lane) {
  WithdrawUpload(lane);
  lane.rank = lane.misses;
  uploads_[{lane.rank, lane.order}] = &lane;
}

void TransferScheduler::WantUpload(Lane& lane) {
  if (!lane.expected || lane.paused || lane.upload_runs || lane.granted ||
      lane.starved || (lane.upload == 0 && Connected(lane) == nullptr)) {
    return;
  }
  lane.retry_at > out_.now ? SetTimer(lane, lane.retry_at) : QueueUpload(lane);
}

void TransferScheduler::OpenStaging(Lane& lane) {
  lane.update = ++last_update_;
  emit_(effect::OpenStaging{lane.update, lane.answer->task().client(),
                            *lane.answer});
}

void TransferScheduler::BeginUpload(Lane& lane) {
  if (lane.update == 0) OpenStaging(lane);
  lane.upload_runs = true;
  lane.granted_offset.reset();
  running_[lane.upload] = {/*upload=*/true, &lane};
  emit_(effect::AnswerTransfer{lane.upload, absl::OkStatus(), lane.update,
                               lane.staged});
}

void TransferScheduler::Grant(Lane& lane) {
  lane.granted = true;
  lane.granted_offset = lane.staged;
  SetTimer(lane, out_.now + kGrantTime);
  v1::ServerMessage message;
  *message.mutable_grant_upload()->mutable_task() = lane.answer->task();
  message.mutable_grant_upload()->set_offset(lane.staged);
  out_.Send(*Connected(lane), std::move(message));
}

void TransferScheduler::DropGrant(Lane& lane) {
  if (!std::exchange(lane.granted, false)) return;
  SetTimer(lane, absl::InfiniteFuture());
  ++free_uploads_;
}

void TransferScheduler::SetTimer(Lane& lane, absl::Time when) {
  timers_.erase({std::exchange(lane.timer, when), lane.order});
  if (when < absl::InfiniteFuture()) timers_[{when, lane.order}] = &lane;
}

void TransferScheduler::On(const event::TransferEnded& ended) {
  const auto node = running_.extract(ended.transfer);
  if (node.empty()) return;
  const auto [upload, lane] = node.mapped();
  ++(upload ? free_uploads_ : free_downloads_);
  (upload ? bytes_up_ : bytes_down_) += ended.bytes_moved;
  if (lane == nullptr) return;
  (upload ? lane->upload : lane->download) = 0;
  (upload ? lane->upload_runs : lane->download_runs) = false;
  if (upload) OnUploadEnded(*lane, ended.status, ended.staged);
}

void TransferScheduler::On(const event::ChunksStaged& staged) {
  bytes_up_ += staged.bytes_moved;
  const auto node = staging_chunks_.extract(staged.update);
  if (node.empty()) return;
  // Unlike inline chunks, an upload can wait for space.
  absl::IsResourceExhausted(staged.status)
      ? WantUpload(*node.mapped())
      : OnUploadEnded(*node.mapped(), staged.status, staged.staged);
}

void TransferScheduler::OnUploadEnded(Lane& lane, const absl::Status& status,
                                      uint64_t staged) {
  const bool progress = staged > lane.staged;
  lane.staged = std::min(staged, lane.total);
  if (!lane.paused) {
    if (absl::IsResourceExhausted(status)) {
      if (lane.staged == 0) DropStaging(lane);
      Starve(lane);
      return lane.listener->OnNoSpace(lane.slot);
    }
    if (absl::IsInvalidArgument(status) || absl::IsOutOfRange(status) ||
        absl::IsFailedPrecondition(status)) {
      return lane.listener->OnUploadRefused(lane.slot, status);
    }
  }
  if (lane.staged == lane.total) {
    lane.expected = false;
    return lane.listener->OnUploaded(lane.slot);
  }
  if (lane.paused) {
    // The staged bytes are only worth keeping if the link was at fault.
    if (!absl::IsUnavailable(status) && !absl::IsAborted(status) &&
        !absl::IsCancelled(status) && !absl::IsDeadlineExceeded(status)) {
      Evict(lane);
      WakeStarved();
    }
    return;
  }
  if (absl::IsDataLoss(status) && ++lane.bad_checksums > kMaxBadChecksums) {
    return lane.listener->OnUploadRefused(
        lane.slot,
        absl::DataLossError(absl::StrCat(
            lane.bad_checksums,
            " chunks of the upload had a checksum mismatch; the last error: ",
            status.message())));
  }
  if (progress) {
    lane.misses = 0;
    WantUpload(lane);
  } else if (Connected(lane) != nullptr) {
    lane.retry_at = out_.now + RetryPause(lane.misses);
    Miss(lane);
  }
}

void TransferScheduler::Miss(Lane& lane) {
  if (++lane.misses < kMaxMisses) return WantUpload(lane);
  lane.listener->OnUploadRefused(
      lane.slot,
      absl::AbortedError(absl::StrCat("the upload made no progress in ",
                                      lane.misses, " attempts")));
}

void TransferScheduler::OnDisconnected(Lane& lane) {
  DropGrant(lane);
  if (lane.upload == 0) WithdrawUpload(lane);
}

void TransferScheduler::OnReconnected(Lane& lane) {
  // A running upload is on the old connection. Its end says where to continue.
  if (lane.upload_runs) return emit_(effect::CancelTransfer{lane.upload});
  DropGrant(lane);
  WantUpload(lane);
}

void TransferScheduler::End(TransferId& transfer, bool& runs, bool cancel) {
  if (std::exchange(runs, false)) {
    if (cancel) emit_(effect::CancelTransfer{transfer});
    running_.at(transfer).lane = nullptr;
  } else if (transfer != 0) {
    Refuse(transfer, absl::AbortedError(
                         "the coordinator has ended or restarted this work"));
  }
  transfer = 0;
}

// Ends the download and takes the lane out of both queues.
void TransferScheduler::Dequeue(Lane& lane) {
  End(lane.download, lane.download_runs, /*cancel=*/true);
  DropGrant(lane);
  SetTimer(lane, absl::InfiniteFuture());
  lane.granted_offset.reset();
  lane.chain.reset();
  downloads_.erase(lane.order);
  WithdrawUpload(lane);
}

void TransferScheduler::Pause(Lane& lane) {
  lane.paused = true;
  Dequeue(lane);
  if (lane.upload_runs) {  // Its end will report how much was staged.
    emit_(effect::CancelTransfer{lane.upload});
  } else {
    End(lane.upload, lane.upload_runs, /*cancel=*/false);
  }
}

void TransferScheduler::Reset(Lane& lane) {
  Dequeue(lane);
  End(lane.upload, lane.upload_runs, /*cancel=*/!lane.paused);
  DropStaging(lane);
  starved_.erase(lane.order);
  lane.paused = lane.expected = lane.starved = lane.download_began = false;
}

void TransferScheduler::DropStaging(Lane& lane) {
  if (lane.update == 0) return;
  staging_chunks_.erase(lane.update);
  emit_(effect::DropStaging{Release(lane)});
  lane.staged = 0;
  lane.granted_offset.reset();
}

void TransferScheduler::Starve(Lane& lane) {
  lane.starved = true;
  starved_[lane.order] = &lane;
}

void TransferScheduler::Evict(Lane& lane) {
  DropGrant(lane);
  WithdrawUpload(lane);
  DropStaging(lane);
  lane.expected = true;
  if (!lane.paused) Starve(lane);
}

void TransferScheduler::Wake(Lane& lane) {
  starved_.erase(lane.order);
  lane.starved = false;
  WantUpload(lane);
}

void TransferScheduler::WakeStarved() {
  while (!starved_.empty()) Wake(*starved_.begin()->second);
}

void TransferScheduler::Pump() {
  while (NextTimer() <= out_.now) {
    Lane& lane = *timers_.begin()->second;
    if (lane.granted) {
      DropGrant(lane);
      Miss(lane);
    } else {
      SetTimer(lane, absl::InfiniteFuture());
      WantUpload(lane);
    }
  }
  for (; free_downloads_ > 0 && !downloads_.empty(); --free_downloads_) {
    Lane& lane = *downloads_.extract(downloads_.begin()).mapped();
    lane.download_runs = lane.download_began = true;
    running_[lane.download] = {/*upload=*/false, &lane};
    emit_(effect::AnswerTransfer{lane.download, absl::OkStatus(), 0,
                                 lane.download_offset, lane.payloads,
                                 std::exchange(lane.chain, {})});
  }
  for (; free_uploads_ > 0 && !uploads_.empty(); --free_uploads_) {
    Lane& lane = *uploads_.extract(uploads_.begin()).mapped();
    lane.upload != 0 ? BeginUpload(lane) : Grant(lane);
  }
}

absl::Time TransferScheduler::NextTimer() const {
  return timers_.empty() ? absl::InfiniteFuture()
                         : timers_.begin()->first.first;
}

}  // namespace parley
