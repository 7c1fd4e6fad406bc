// The frames of a direct connection (DIRECT.md), to and from bytes.
#ifndef PARLEY_COMMON_RPC_DIRECT_DIRECT_FRAMES_H_
#define PARLEY_COMMON_RPC_DIRECT_DIRECT_FRAMES_H_

#include <grpcpp/support/byte_buffer.h>
#include <grpcpp/support/slice.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/wire/chunk.h"

namespace parley {

enum class FrameKind : uint8_t {
  kHello = 1,
  kDownload,
  kUpload,
  kChunk,
  kEnd,
  kMessage
};

// Maximum size of frames other than chunks and messages.
inline constexpr size_t kMaxShortFrameBytes = 64 << 10;

struct OutgoingFrame {
  FrameKind kind;
  std::vector<grpc::Slice> slices;  // head and body
};
OutgoingFrame ShortFrame(FrameKind kind, const std::string& body);
OutgoingFrame EndFrame(const absl::Status& status);
// Does not copy the body.
OutgoingFrame LongFrame(FrameKind kind, const grpc::ByteBuffer& body);
// Does not copy a stable chunk's data.
OutgoingFrame ChunkFrame(const ChunkView& chunk);

struct IncomingFrame {
  FrameKind kind;
  grpc::Slice body;

  absl::string_view bytes() const {
    return {reinterpret_cast<const char*>(body.begin()), body.size()};
  }
  // Returns the status in an END frame.
  absl::Status status() const;
  // Returns a view of a CHUNK frame's body, or InvalidArgument if malformed.
  absl::StatusOr<ChunkView> chunk() const;
};

// Assembles frames from incoming bytes. Thread-compatible.
class FrameReader {
 public:
  // Returns the buffer for the next bytes, which is never empty.
  absl::Span<char> Space();
  // Consumes `bytes` of Space() and returns the frame once it is complete.
  // Returns InvalidArgument, before allocating, for an unknown or oversized
  // frame, or for a chunk or message if `chunks` is false.
  absl::StatusOr<std::optional<IncomingFrame>> Advance(size_t bytes,
                                                       bool chunks);

 private:
  unsigned char head_[4] = {};
  std::optional<IncomingFrame> frame_;  // once its head is complete
  size_t filled_ = 0;                   // of the head, then of the body
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_DIRECT_DIRECT_FRAMES_H_
