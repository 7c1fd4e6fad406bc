#include "client/rpc/direct_payloads.h"

#include "client/rpc/peer_turns.h"
#include "common/base/status_macros.h"

namespace parley {

void DirectPayloads::Send(std::shared_ptr<ChunkSource> source,
                          bool shares_uplink) {
  Post([this, source = std::move(source), shares_uplink]() mutable {
    if (!closed()) sources_.push_back({std::move(source), shares_uplink});
    if (sources_.size() <= kMostWaiting) return;
    Close(absl::ResourceExhaustedError(
        "the other peer reads too slowly: the send buffer is full"));
  });
}

void DirectPayloads::RequestTurn() {
  // On a shorter path, BBR adapts quickly and turns would only add hand-offs.
  constexpr absl::Duration kMinRoundTrip = absl::Milliseconds(2);
  const auto bbr = socket().Bbr();
  if (!bbr || bbr->round_trip < kMinRoundTrip) return;
  // After startup, a connection is paced too slowly to fill the link alone.
  const PeerTurns::Limits limits = {
      .wait = 2 * bbr->round_trip,
      .turn = bbr->round_trip / (bbr->in_startup ? 2 : 4)};
  awaits_turn_ = true;
  turn_ =
      PeerTurns::OfProcess().Request(limits, [this, self = shared_from_this()] {
        Post([this] { awaits_turn_ = false; });
      });
}

void DirectPayloads::EndTurn() {
  if (turn_ != 0) PeerTurns::OfProcess().End(std::exchange(turn_, 0));
}

std::optional<OutgoingFrame> DirectPayloads::NextFrame() {
  if (sources_.empty()) return std::nullopt;
  Queued& first = sources_.front();
  if (std::exchange(first.needs_turn, false)) RequestTurn();
  if (awaits_turn_) return std::nullopt;
  if (const std::optional<ChunkView> chunk = first.source->Next()) {
    if (const auto link = link_.lock()) link->OnDirectChunkSent();
    return ChunkFrame(*chunk);
  }
  sources_.pop_front();
  EndTurn();
  return EndFrame(absl::OkStatus());
}

absl::Status DirectPayloads::OnFrame(IncomingFrame frame) {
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
  EndTurn();
  thread().PostAfter(absl::Seconds(1),
                     [weak = link_, opened = was_opened(), why] {
                       if (const auto link = weak.lock())
                         link->OnDirectClosed(opened, why);
                     });
}

}  // namespace parley
