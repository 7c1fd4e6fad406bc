#include "common/rpc/direct/direct_messages.h"

#include <utility>

#include "common/wire/protocol.h"

namespace parley {

std::shared_ptr<DirectMessages> DirectMessages::Create(LiveCalls* calls,
                                                       absl::Duration period) {
  IoThread* const thread = IoThread::Next(IoThread::kMessages);
  if (thread == nullptr) return nullptr;
  return std::shared_ptr<DirectMessages>(
      new DirectMessages(thread, calls, period));
}

grpc::ByteBuffer DirectMessages::Marker() {
  const grpc::Slice empty;
  return {&empty, 1};
}

bool DirectMessages::IsMarker(const grpc::ByteBuffer& message) {
  return message.Length() == 0;
}

bool DirectMessages::Fits(const grpc::ByteBuffer& message) {
  return std::cmp_less_equal(message.Length(), kMaxMessageBytes);
}

DirectMessages::Backlog DirectMessages::Send(const grpc::ByteBuffer& message,
                                             bool may_wait) {
  return Enqueue(LongFrame(FrameKind::kMessage, message), may_wait);
}

void DirectMessages::SendEnd() {
  Enqueue(EndFrame(absl::OkStatus()), /*may_wait=*/false);
}

DirectMessages::Backlog DirectMessages::Enqueue(OutgoingFrame frame,
                                                bool may_wait) {
  constexpr absl::Duration kLongestWait = absl::Milliseconds(100);
  Backlog backlog;
  {
    MutexLock lock(mu_);
    for (const grpc::Slice& slice : frame.slices) queued_bytes_ += slice.size();
    queue_.push_back(std::move(frame));
    backlog = {queue_.size(), queued_bytes_};
    if (may_wait && std::exchange(flush_is_set_, true)) return backlog;
  }
  if (!may_wait) {
    const Handoff::Scope handoff;
    Post([] {});
    return backlog;
  }
  thread().PostAfter(kLongestWait, [this, self = shared_from_this()] {
    Post([this] {
      MutexLock lock(mu_);
      flush_is_set_ = false;
    });
  });
  return backlog;
}

// Several frames share one system call.
std::optional<OutgoingFrame> DirectMessages::NextFrame() {
  constexpr size_t kEnoughSlices = 16;
  MutexLock lock(mu_);
  if (queue_.empty()) return std::nullopt;
  OutgoingFrame all = {FrameKind::kMessage, {}};
  while (!queue_.empty() && all.slices.size() < kEnoughSlices) {
    for (grpc::Slice& slice : queue_.front().slices) {
      queued_bytes_ -= slice.size();
      all.slices.push_back(std::move(slice));
    }
    queue_.pop_front();
  }
  return all;
}

void DirectMessages::Read(const google::protobuf::Descriptor* type,
                          OnMessage on_message, Closure on_loss) {
  Post([this, type, on_message = std::move(on_message),
        on_loss = std::move(on_loss)]() mutable {
    type_ = type;
    on_message_ = std::move(on_message);
    on_loss_ = std::move(on_loss);
    if (closed()) return StopReading(/*lost=*/true);
    KeepAlive(/*silent_periods=*/0);
  });
}

// Heartbeats prove only one direction, and gRPC's pings only its connection.
void DirectMessages::KeepAlive(int silent_periods) {
  if (silent_periods == 3) return HangUp();
  thread().PostAfter(period_, [this, weak = weak_from_this(), silent_periods] {
    const auto self = weak.lock();
    if (self == nullptr || closed()) return;
    Enqueue(ShortFrame(FrameKind::kHello, ""), /*may_wait=*/false);
    KeepAlive(TakeProgress() || !on_message_ ? 0 : silent_periods + 1);
  });
}

void DirectMessages::AfterReading(Closure then) {
  Post([this, then = std::move(then)]() mutable {
    if (!on_message_) return std::move(then)();
    after_reading_ = std::move(then);
    thread().PostAfter(absl::Seconds(2), [this, self = shared_from_this()] {
      if (on_message_) HangUp();
    });
  });
}

absl::Status DirectMessages::OnFrame(IncomingFrame frame) {
  if (frame.kind == FrameKind::kHello) return absl::OkStatus();
  if (frame.kind == FrameKind::kEnd) {
    StopReading(/*lost=*/false);
    return absl::OkStatus();
  }
  const Handoff::Scope handoff;
  grpc::ByteBuffer message(&frame.body, 1);
  return frame.kind == FrameKind::kMessage &&
                 on_message_(message, std::move(frame.field))
             ? absl::OkStatus()
             : OutOfPlace();
}

void DirectMessages::StopReading(bool lost) {
  on_message_ = nullptr;
  if (Closure on_loss = std::exchange(on_loss_, nullptr); on_loss && lost) {
    std::move(on_loss)();
  }
  if (after_reading_) std::exchange(after_reading_, nullptr)();
}

}  // namespace parley
