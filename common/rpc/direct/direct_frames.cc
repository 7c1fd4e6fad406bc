#include "common/rpc/direct/direct_frames.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/base/uninitialized.h"
#include "common/rpc/chunk_codec.h"
#include "common/rpc/status.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

// A shorter field is cheaper to copy than to receive apart.
constexpr size_t kMinLongField = 32 << 10;
// A long field must begin within so many bytes.
constexpr size_t kChunkSearchBytes = 64;
constexpr size_t kMessageSearchBytes = 8 << 10;

char* DataOf(grpc::Slice& slice) {
  return reinterpret_cast<char*>(const_cast<uint8_t*>(slice.begin()));
}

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
  if (field.size() > 0) chunk.pieces.emplace_back(field_data, field.size());
  if (chunk.transfer || chunk.pieces.size() != 1) {
    return absl::InvalidArgumentError(
        "protocol error (is the other side a different Parley version?): "
        "received a CHUNK frame with a transfer header or without data");
  }
  return ChunkView{chunk.header, chunk.pieces[0]};
}

void FrameReader::SeparateLongField(Receiver& receiver) {
  const bool is_chunk = frame_->kind == FrameKind::kChunk;
  const auto* const type =
      is_chunk ? v1::Chunk::descriptor() : receiver.message_type();
  if (type == nullptr) return;
  const absl::string_view head = frame_->bytes().substr(0, filled_);
  LongField field = LongField::Find(type, head, frame_->body.size());
  // A chunk's data is the only long field that may go to a sink.
  if (field.size() < kMinLongField || (is_chunk && field.is_nested())) return;
  const absl::string_view begun = head.substr(field.offset());
  const auto begin = [&](char* to) {
    field_left_ = field.size() - begun.copy(to, begun.size());
  };
  if (is_chunk) {
    receiver.LendBuffer(field.size(), begin);
    if (field_left_ == 0) return;
  } else {
    ResizeUninitialized(field.bytes(), field.size());
    begin(field.bytes().data());
  }
  grpc::Slice rest = AlignedAtEnd(frame_->body.size() - field.size());
  filled_ = head.copy(DataOf(rest), field.offset());
  field.CutFrom(DataOf(rest));
  frame_ = {frame_->kind, std::move(rest), std::move(field)};
}

void FrameReader::Fill(Receiver& receiver,
                       absl::FunctionRef<void(absl::Span<char>)> read) {
  if (!frame_) {
    return read(
        {reinterpret_cast<char*>(head_) + filled_, sizeof head_ - filled_});
  }
  if (search_at_ > 0 && filled_ == search_at_) {
    search_at_ = 0;
    SeparateLongField(receiver);
  }
  if (field_left_ == 0) {
    const size_t end = search_at_ > 0 ? search_at_ : frame_->body.size();
    return read({DataOf(frame_->body) + filled_, end - filled_});
  }
  LongField& field = frame_->field;
  const auto fill = [&](char* to) {
    frame_->field_data = to;
    read({to + field.size() - field_left_, field_left_});
  };
  if (const bool is_in_sink = field.bytes().empty(); is_in_sink) {
    frame_->field_data = nullptr;
    receiver.LendBuffer(field.size(), fill);
    if (frame_->field_data != nullptr) return;
    // The sink has abandoned the transfer, and refuses this partial chunk.
    field.bytes().resize(field.size());
  }
  fill(field.bytes().data());
}

absl::StatusOr<std::optional<IncomingFrame>> FrameReader::Advance(size_t bytes,
                                                                  bool chunks) {
  if (field_left_ > 0) {
    field_left_ -= bytes;
  } else {
    filled_ += bytes;
  }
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
    if (size > kMinLongField) {
      if (kind == FrameKind::kChunk) search_at_ = kChunkSearchBytes;
      if (kind == FrameKind::kMessage) search_at_ = kMessageSearchBytes;
    }
  }
  if (field_left_ > 0 || filled_ < frame_->body.size()) return std::nullopt;
  filled_ = 0;
  return std::exchange(frame_, std::nullopt);
}

}  // namespace parley
