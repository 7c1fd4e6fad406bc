#include "common/rpc/direct/direct_frames.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/rpc/chunk_codec.h"
#include "common/rpc/status.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

std::string FrameHead(FrameKind kind, size_t size) {
  static_assert(kMaxMessageBytes < 1 << 24);
  return {static_cast<char>(kind), static_cast<char>(size),
          static_cast<char>(size >> 8), static_cast<char>(size >> 16)};
}

// Memory that ends where a cache line does. A chunk's numbers come last, and so
// lie aligned.
grpc::Slice AlignedAtEnd(size_t size) {
  constexpr size_t kLine = 64;
  char* const block = new char[size + kLine];
  const size_t skip = -(reinterpret_cast<uintptr_t>(block) + size) % kLine;
  return grpc::Slice(
      block + skip, size, [](void* p) { delete[] static_cast<char*>(p); },
      block);
}

}  // namespace

OutgoingFrame ShortFrame(FrameKind kind, const std::string& body) {
  return {kind, {grpc::Slice(FrameHead(kind, body.size()) + body)}};
}

OutgoingFrame EndFrame(const absl::Status& status) {
  return ShortFrame(FrameKind::kEnd, static_cast<char>(status.code()) +
                                         ToGrpc(status).error_message());
}

OutgoingFrame ChunkFrame(const ChunkView& chunk) {
  return LongFrame(FrameKind::kChunk, EncodeChunk(nullptr, chunk, nullptr));
}

OutgoingFrame LongFrame(FrameKind kind, const grpc::ByteBuffer& body) {
  OutgoingFrame frame = {kind, {}};
  PARLEY_CHECK(body.Dump(&frame.slices).ok());
  frame.slices.emplace(frame.slices.begin(),
                       FrameHead(frame.kind, body.Length()));
  return frame;
}

absl::Status IncomingFrame::status() const {
  if (body.size() == 0 || *body.begin() > grpc::StatusCode::UNAUTHENTICATED) {
    return absl::UnknownError(
        "protocol error (is the other side a different Parley version?): "
        "received an END frame without a valid status code");
  }
  return {static_cast<absl::StatusCode>(*body.begin()),
          Printable(bytes().substr(1))};
}

absl::StatusOr<ChunkView> IncomingFrame::chunk() const {
  grpc::ByteBuffer buffer(&body, 1);
  ReceivedChunk chunk;
  PARLEY_RETURN_IF_ERROR(DecodeChunk(&buffer, &chunk));
  if (chunk.transfer || chunk.pieces.size() != 1) {
    return absl::InvalidArgumentError(
        "protocol error (is the other side a different Parley version?): "
        "received a CHUNK frame with a transfer header or without data");
  }
  return ChunkView{chunk.header, chunk.pieces[0]};
}

absl::Span<char> FrameReader::Space() {
  const absl::string_view all =
      frame_ ? frame_->bytes()
             : absl::string_view(reinterpret_cast<char*>(head_), sizeof(head_));
  return {const_cast<char*>(all.data()) + filled_, all.size() - filled_};
}

absl::StatusOr<std::optional<IncomingFrame>> FrameReader::Advance(size_t bytes,
                                                                  bool chunks) {
  filled_ += bytes;
  if (!frame_) {
    if (filled_ < sizeof(head_)) return std::nullopt;
    filled_ = 0;
    const auto kind = static_cast<FrameKind>(head_[0]);
    const size_t size = head_[1] | head_[2] << 8 | head_[3] << 16;
    const bool fits = kind == FrameKind::kChunk || kind == FrameKind::kMessage
                          ? chunks && size <= size_t{kMaxMessageBytes}
                          : size <= kMaxShortFrameBytes;
    if (kind < FrameKind::kHello || kind > FrameKind::kMessage || !fits) {
      return absl::InvalidArgumentError(
          absl::StrCat("protocol error (is the other side a different Parley "
                       "version?): received an unexpected frame of kind ",
                       head_[0], " with ", size, " bytes"));
    }
    frame_ = {kind, AlignedAtEnd(size)};
  }
  if (filled_ < frame_->body.size()) return std::nullopt;
  filled_ = 0;
  return std::exchange(frame_, std::nullopt);
}

}  // namespace parley
