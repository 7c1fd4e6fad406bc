#include "client/rpc/direct_payloads.h"

#include "common/base/status_macros.h"

namespace parley {

void DirectPayloads::Send(std::shared_ptr<ChunkSource> source) {
  Post([this, source = std::move(source)]() mutable {
    if (!closed()) sources_.push_back(std::move(source));
    if (sources_.size() <= kMostWaiting) return;
    Close(absl::ResourceExhaustedError(
        "the other peer reads too slowly: the send buffer is full"));
  });
}

std::optional<OutgoingFrame> DirectPayloads::NextFrame() {
  if (sources_.empty()) return std::nullopt;
  if (const std::optional<ChunkView> chunk = sources_.front()->Next()) {
    if (const auto link = link_.lock()) link->OnDirectChunkSent();
    return ChunkFrame(*chunk);
  }
  sources_.pop_front();
  return EndFrame(absl::OkStatus());
}

absl::Status DirectPayloads::OnFrame(const IncomingFrame& frame) {
  std::optional<ChunkView> chunk;
  if (frame.kind == FrameKind::kChunk) {
    PARLEY_ASSIGN_OR_RETURN(chunk, frame.chunk());
  } else if (frame.kind == FrameKind::kEnd) {
    receives_ = false;
  } else {
    return OutOfPlace();
  }
  if (const auto link = link_.lock()) link->OnDirectChunk(chunk);
  return absl::OkStatus();
}

void DirectPayloads::OnClosed(const absl::Status& why) {
  sources_.clear();
  thread().PostAfter(absl::Seconds(1),
                     [weak = link_, opened = was_opened(), why] {
                       if (const auto link = weak.lock())
                         link->OnDirectClosed(opened, why);
                     });
}

}  // namespace parley
