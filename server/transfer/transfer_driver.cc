#include "server/transfer/transfer_driver.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/wire/protocol.h"

namespace parley {

TransferDriver::TransferDriver(const v1::RunConfig& config,
                               const std::string& folder, v1::Encoding down,
                               Clock* clock, Sequence* sequence, Host* host)
    : down_(down),
      stall_time_(kStallLeases *
                  absl::Seconds(config.limits().lease_seconds())),
      clock_(clock),
      host_(*host),
      regions_({.memory_bytes =
                    static_cast<uint64_t>(config.limits().staging_bytes()),
                .disk_bytes =
                    static_cast<uint64_t>(config.limits().staging_disk_bytes()),
                .folder = folder}),
      staging_(&regions_),
      stall_timer_(clock, sequence) {}

void TransferDriver::OpenDownload(v1::DownloadRequest request,
                                  Coordinator::DownloadReady ready,
                                  Coordinator::BreakOff break_off) {
  const TransferId id = ++last_transfer_;
  unanswered_[id] = {std::move(ready), nullptr, std::move(break_off)};
  host_.OnTransferEvent(event::DownloadRequested{id, std::move(request)});
}

void TransferDriver::OpenUpload(v1::TransferHeader header,
                                Coordinator::UploadReady ready,
                                Coordinator::BreakOff break_off) {
  const TransferId id = ++last_transfer_;
  unanswered_[id] = {nullptr, std::move(ready), std::move(break_off)};
  host_.OnTransferEvent(event::UploadRequested{id, std::move(header)});
}

void TransferDriver::Perform(effect::AnswerTransfer& e) {
  auto node = unanswered_.extract(e.transfer);
  PARLEY_CHECK(!node.empty());
  Transfer& transfer = node.mapped();
  const bool download = transfer.download != nullptr;
  if (!e.status.ok()) {
    return download ? std::move(transfer.download)(e.status)
                    : std::move(transfer.upload)(e.status);
  }
  admitted_.insert(std::move(node));
  download ? BeginDownload(e) : BeginUpload(e);
  if (!stall_timer_.pending()) AbortStalled();
}

void TransferDriver::BeginDownload(const effect::AnswerTransfer& answer) {
  const TransferId id = answer.transfer;
  Transfer& transfer = admitted_.at(id);
  Coordinator::DownloadReady ready = std::move(transfer.download);
  absl::StatusOr<std::unique_ptr<ChunkSource>> source =
      absl::AbortedError("the round has ended");
  const auto done = [this, id](const absl::Status& status, uint64_t moved) {
    host_.Post([this, id, status, moved] {
      End({.transfer = id, .status = status, .bytes_moved = moved});
    });
  };
  if (answer.chain) {
    source =
        ModelReader::Create(*answer.chain, answer.offset, transfer.state, done);
  } else if (SharedTensors tensors = host_.Tensors(answer.payloads);
             !tensors.empty()) {
    source = ModelReader::Create(std::move(tensors), down_, answer.offset,
                                 checksums_, transfer.state, done);
    if (source.ok()) {
      transfer.generation = generation_;
      ++readers_;
    }
  }
  if (source.ok()) {
    transfer.downloading = true;
    transfer.progress = clock_->Now();
  } else {
    End({.transfer = id, .status = source.status()});
  }
  std::move(ready)(std::move(source));
}

void TransferDriver::BeginUpload(const effect::AnswerTransfer& answer) {
  const TransferId id = answer.transfer;
  Transfer& transfer = admitted_.at(id);
  absl::Status status;
  if (transfer.state->broken_off != absl::StatusCode::kOk) {
    status = absl::AbortedError("the coordinator cancelled the upload");
  } else if (const auto it = announced_.find(answer.update);
             it != announced_.end()) {
    status = staging_.Open(answer.update, it->second);
    if (status.ok()) announced_.erase(it);
    if (absl::IsResourceExhausted(status) && host_.FreeSpace()) {
      return awaiting_space_.push_back(answer);
    }
  }
  Coordinator::UploadReady ready = std::move(transfer.upload);
  const std::shared_ptr<StagedUpdate> update = staging_.Find(answer.update);
  const absl::StatusOr<uint64_t> ticket =
      status.ok() ? update->Begin(answer.offset) : status;
  if (!ticket.ok()) {
    End({id, ticket.status(), update == nullptr ? 0 : update->staged()});
    return std::move(ready)(ticket.status());
  }
  transfer.progress = clock_->Now();
  // The writer that calls back keeps the update alive.
  std::move(ready)(std::make_unique<UpdateWriter>(
      update, *ticket, transfer.state,
      [this, id, held = update.get()](const absl::Status& end, uint64_t moved) {
        host_.Post([this, id, end, staged = held->staged(), moved] {
          End({id, end, staged, moved});
        });
      }));
}

void TransferDriver::OnSpaceFreed() {
  for (const auto& answer : std::exchange(awaiting_space_, {})) {
    BeginUpload(answer);
  }
}

void TransferDriver::End(const event::TransferEnded& ended) {
  const auto node = admitted_.extract(ended.transfer);
  if (!node.empty() && node.mapped().generation == generation_) --readers_;
  host_.OnTransferEvent(ended);
}

void TransferDriver::ForgetReaders() {
  ++generation_;
  checksums_ = std::make_shared<SharedChecksums>();
  readers_ = 0;
}

void TransferDriver::Perform(effect::CancelTransfer& e) {
  Abort(e.transfer,
        absl::AbortedError("the coordinator cancelled the transfer"));
}

void TransferDriver::Abort(TransferId id, const absl::Status& why) {
  const auto it = admitted_.find(id);
  if (it == admitted_.end()) return;
  Transfer& transfer = it->second;
  if (transfer.state->broken_off != absl::StatusCode::kOk) return;
  transfer.state->broken_off = why.code();
  const uint64_t moved = transfer.state->moved;
  const bool download = transfer.downloading;
  if (Coordinator::BreakOff break_off = std::move(transfer.break_off)) {
    std::move(break_off)(why);
  }
  // A socket may hold on to a download for long, so its permit is freed now.
  if (download) host_.OnTransferEvent(event::TransferEnded{id, why, 0, moved});
}

void TransferDriver::AbortStalled() {
  const absl::Time now = clock_->Now();
  std::vector<TransferId> stalled;
  bool watching = false;
  for (auto& [id, transfer] : admitted_) {
    if (transfer.state->broken_off != absl::StatusCode::kOk) continue;
    if (const uint64_t moved = transfer.state->moved; moved != transfer.moved) {
      transfer.moved = moved;
      transfer.progress = now;
    } else if (now - transfer.progress >= stall_time_) {
      stalled.push_back(id);
      continue;
    }
    watching = true;
  }
  if (watching) {
    stall_timer_.Set(now + stall_time_ / 4, [this] { AbortStalled(); });
  }
  for (const TransferId id : stalled) {
    Abort(id,
          absl::DeadlineExceededError(absl::StrCat(
              "the transfer stalled for ", absl::FormatDuration(stall_time_),
              "; if the link is slow, raise limits.lease_seconds")));
  }
}

void TransferDriver::Perform(effect::OpenStaging& e) {
  announced_[e.update] = std::move(e.header);
}

void TransferDriver::Perform(effect::StageChunks& e) {
  event::ChunksStaged ended{e.update,
                            staging_.Open(e.update, announced_.at(e.update))};
  if (ended.status.ok()) {
    announced_.erase(e.update);
    const std::shared_ptr<StagedUpdate> update = staging_.Find(e.update);
    const std::vector<ChunkView> chunks = ViewsOf(e.chunks);
    update->MaybeAdopt(*e.chunks[0].mutable_data());
    const absl::StatusOr<uint64_t> ticket = update->Begin(0);
    PARLEY_CHECK(ticket.ok());
    UpdateWriter writer(update, *ticket, std::make_shared<TransferState>(),
                        [&](const absl::Status& status, uint64_t moved) {
                          ended.status = status;
                          ended.bytes_moved = moved;
                        });
    (void)WriteAll(chunks, writer);  // The writer reports any error.
    ended.staged = update->staged();
  }
  host_.OnTransferEvent(std::move(ended));
}

void TransferDriver::Perform(effect::DropStaging& e) {
  announced_.erase(e.update);
  staging_.Drop(e.update);
}

std::shared_ptr<StagedUpdate> TransferDriver::Take(UpdateId update) {
  std::shared_ptr<StagedUpdate> staged = staging_.Find(update);
  PARLEY_CHECK(staged != nullptr);
  staging_.Drop(update);
  return staged;
}

}  // namespace parley
