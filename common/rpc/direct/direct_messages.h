// A session's messages on a direct connection of their own (DIRECT.md).
#ifndef PARLEY_COMMON_RPC_DIRECT_DIRECT_MESSAGES_H_
#define PARLEY_COMMON_RPC_DIRECT_DIRECT_MESSAGES_H_

#include <grpcpp/support/byte_buffer.h>

#include <deque>
#include <functional>
#include <memory>
#include <optional>

#include "common/base/mutex.h"
#include "common/rpc/direct/direct_connection.h"

namespace parley {

// Either end of the connection. The methods are thread-safe and do not block,
// and all callbacks run on the connection's thread.
class DirectMessages final : public DirectConnection {
 public:
  // The messages that wait for the socket.
  struct Backlog {
    size_t messages;
    size_t bytes;
  };

  // Returns null if no file descriptors are available. From Read on, the end
  // sends a sign of life in each `period`, and closes the connection after
  // three periods of silence.
  static std::shared_ptr<DirectMessages> Create(
      LiveCalls* calls, absl::Duration period = absl::Seconds(10));

  // On the gRPC stream, this empty message says that the sender's next messages
  // are on the direct connection.
  static grpc::ByteBuffer Marker();
  static bool IsMarker(const grpc::ByteBuffer& message);
  // Returns whether a frame can hold the message.
  static bool Fits(const grpc::ByteBuffer& message);

  // Queues a message that fits. With `may_wait`, it waits briefly for the next
  // one, so that the receiver wakes only once.
  Backlog Send(const grpc::ByteBuffer& message, bool may_wait = false);
  // Says that the next messages are on the gRPC stream again.
  void SendEnd();
  Backlog backlog() {
    MutexLock lock(mu_);
    return {queue_.size(), queued_bytes_};
  }

  // Starts to read. `on_message` returns false to close the connection.
  // `on_loss` is called if that closes before the other side's SendEnd.
  using OnMessage = std::function<bool(grpc::ByteBuffer&, LongField)>;
  void Read(const google::protobuf::Descriptor* type, OnMessage on_message,
            Closure on_loss);
  // Calls `then` after the last callback of Read. Closes the connection if the
  // other side's messages do not end within 2 s. Call it at most once.
  void AfterReading(Closure then);

 private:
  DirectMessages(IoThread* thread, LiveCalls* calls, absl::Duration period)
      : DirectConnection(thread, calls), period_(period) {}

  std::optional<OutgoingFrame> NextFrame() override;
  Wants wants() const override {
    return on_message_ ? Wants::kChunks : Wants::kNothing;
  }
  const google::protobuf::Descriptor* message_type() const override {
    return type_;
  }
  absl::Status OnFrame(IncomingFrame frame) override;
  void OnClosed(const absl::Status&) override { StopReading(/*lost=*/true); }

  Backlog Enqueue(OutgoingFrame frame, bool may_wait);
  void StopReading(bool lost);
  void KeepAlive(int silent_periods);

  const absl::Duration period_;

  // Only the connection's thread uses these.
  const google::protobuf::Descriptor* type_ = nullptr;
  OnMessage on_message_;
  Closure on_loss_;
  Closure after_reading_;

  Mutex mu_;
  std::deque<OutgoingFrame> queue_ GUARDED_BY(mu_);
  size_t queued_bytes_ GUARDED_BY(mu_) = 0;
  bool flush_is_set_ GUARDED_BY(mu_) = false;
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_DIRECT_DIRECT_MESSAGES_H_
