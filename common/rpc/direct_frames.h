// The frames of a direct connection (DIRECT.md), to and from bytes.
#ifndef PARLEY_COMMON_RPC_DIRECT_FRAMES_H_
#define PARLEY_COMMON_RPC_DIRECT_FRAMES_H_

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

enum class FrameKind : uint8_t { kHello = 1, kDownload, kUpload, kChunk, kEnd };

// Of a frame that is no chunk.
inline constexpr size_t kMaxShortFrameBytes = 64 << 10;

struct OutgoingFrame {
  FrameKind kind;
  std::vector<grpc::Slice> slices;  // head and body
};
OutgoingFrame ShortFrame(FrameKind kind, const std::string& body);
OutgoingFrame EndFrame(const absl::Status& status);
// Views a stable chunk's data.
OutgoingFrame ChunkFrame(const ChunkView& chunk);

struct IncomingFrame {
  FrameKind kind;
  grpc::Slice body;

  absl::string_view bytes() const {
    return {reinterpret_cast<const char*>(body.begin()), body.size()};
  }
  // What an END says.
  absl::Status status() const;
  // Of a CHUNK; views the body. InvalidArgument: it is none.
  absl::StatusOr<ChunkView> chunk() const;
};

// Puts frames together of bytes as they come. Thread-compatible.
class FrameReader {
 public:
  // Where the next bytes go; never empty.
  absl::Span<char> Space();
  // So many were put there. The frame, once it is whole. InvalidArgument,
  // before any memory is taken for it: unknown, too long, or a chunk without
  // `chunks`.
  absl::StatusOr<std::optional<IncomingFrame>> Advance(size_t bytes,
                                                       bool chunks);

 private:
  unsigned char head_[4] = {};
  std::optional<IncomingFrame> frame_;  // once its head is whole
  size_t filled_ = 0;                   // of the head, then of the body
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_DIRECT_FRAMES_H_
