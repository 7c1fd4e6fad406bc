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
#include "common/rpc/long_field.h"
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
  grpc::Slice body;  // Without `field`.
  LongField field = {};
  // Where that was received. A sink's memory is valid only for that sink.
  const char* field_data = nullptr;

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
  // Says where the long fields of frames belong.
  class Receiver {
   public:
    // As ChunkSink::LendBuffer.
    virtual void LendBuffer(size_t /*size*/, FillBuffer /*fill*/) {}
    // Returns the type of MESSAGE frames, if it expects any.
    virtual const google::protobuf::Descriptor* message_type() const {
      return nullptr;
    }

   protected:
    ~Receiver() = default;
  };

  // Calls `read` once with the buffer for the next bytes, which is never empty.
  void Fill(Receiver& receiver, absl::FunctionRef<void(absl::Span<char>)> read);
  // Consumes `bytes` of that buffer and returns the frame once it is complete.
  // Returns InvalidArgument, before allocating, for an unknown or oversized
  // frame, or for a chunk or message if `chunks` is false.
  absl::StatusOr<std::optional<IncomingFrame>> Advance(size_t bytes,
                                                       bool chunks);

 private:
  void SeparateLongField(Receiver& receiver);

  unsigned char head_[4] = {};
  std::optional<IncomingFrame> frame_;  // once its head is complete
  size_t filled_ = 0;                   // of the head, then of the body
  size_t search_at_ = 0;                // when to look for a long field, or 0
  size_t field_left_ = 0;               // its bytes that are still to come
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_DIRECT_DIRECT_FRAMES_H_
