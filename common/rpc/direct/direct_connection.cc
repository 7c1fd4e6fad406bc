#include "common/rpc/direct/direct_connection.h"

#include <sys/epoll.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"

namespace parley {

void DirectConnection::Dial(DirectTicket ticket) {
  Post([this, ticket = std::move(ticket)] {
    Begin(DirectSocket::Dial(ticket));
  });
}

void DirectConnection::Accept(int fd, DirectTicket ticket) {
  Post([this, fd, ticket = std::move(ticket)] {
    accepted_ = true;
    Begin(DirectSocket::Accept(fd, ticket));
  });
}

void DirectConnection::HangUp() {
  if (!closed_) {
    Post([this] { Close(absl::CancelledError("connection closed")); });
  }
}

void DirectConnection::Post(Closure f) {
  thread_->Post([self = shared_from_this(), f = std::move(f)]() mutable {
    std::move(f)();
    self->Pump();
  });
}

void DirectConnection::Begin(
    absl::StatusOr<std::unique_ptr<DirectSocket>> socket) {
  if (closed_) return;
  if (!socket.ok()) return Close(socket.status());
  socket_ = *std::move(socket);
  self_ = shared_from_this();
  const absl::StatusOr<uint64_t> watched = thread_->Watch(socket_->fd(), this);
  if (!watched.ok()) return Close(watched.status());
  watch_key_ = *watched;
  thread_->PostAfter(kOpenTimeout, [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (self == nullptr || self->opened_) return;
    self->Close(absl::UnavailableError(absl::StrCat(
        "no response within ", absl::FormatDuration(kOpenTimeout))));
  });
}

void DirectConnection::Close(const absl::Status& why) {
  if (closed_.exchange(true)) return;
  if (socket_ != nullptr) thread_->Forget(socket_->fd(), watch_key_);
  socket_.reset();
  outgoing_.reset();
  DropIncoming();
  OnClosed(why);
  thread_->Post([self = std::move(self_)] {});
  live_.reset();
}

void DirectConnection::OnEvents(uint32_t events) {
  hung_up_ |= (events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0;
  readable_ |= hung_up_ || (events & EPOLLIN) != 0;
  writable_ |= hung_up_ || (events & EPOLLOUT) != 0;
  Pump();
}

void DirectConnection::Pump() {
  // Then the thread's other connections have their turn.
  constexpr int kFramesInARow = 4;
  if (socket_ == nullptr || goes_on_) return;
  for (int i = 0; i < kFramesInARow; ++i) {
    const absl::StatusOr<bool> moved = Move();
    if (!moved.ok()) return Close(moved.status());
    if (!*moved) return;
  }
  goes_on_ = true;
  Post([this] { goes_on_ = false; });
}

absl::StatusOr<bool> DirectConnection::Move() {
  if (!shook_hands_) {
    PARLEY_ASSIGN_OR_RETURN(shook_hands_, socket_->Handshake());
    if (!shook_hands_) return false;
  }
  PARLEY_ASSIGN_OR_RETURN(const bool read, ReadFrame());
  PARLEY_ASSIGN_OR_RETURN(const bool written, WriteFrame());
  return read || written;
}

absl::StatusOr<bool> DirectConnection::ReadFrame() {
  const Wants wanted = opened_     ? wants()
                       : accepted_ ? Wants::kNothing
                                   : Wants::kShortFrames;
  if (wanted == Wants::kNothing) {
    if (hung_up_) {
      return absl::UnavailableError("connection closed by the other end");
    }
    return false;
  }
  while (readable_) {
    absl::StatusOr<size_t> read = 0;
    reader_.Fill(*this, [&](absl::Span<char> to) { read = socket_->Read(to); });
    PARLEY_ASSIGN_OR_RETURN(const size_t count, read);
    readable_ = count > 0;
    has_read_ |= readable_;
    PARLEY_ASSIGN_OR_RETURN(std::optional<IncomingFrame> frame,
                            reader_.Advance(count, wanted == Wants::kChunks));
    if (!frame) continue;
    if (opened_) {
      PARLEY_RETURN_IF_ERROR(OnFrame(*std::move(frame)));
    } else if (frame->kind == FrameKind::kHello) {
      opened_ = true;
    } else {
      return OutOfPlace();
    }
    return true;
  }
  return false;
}

absl::StatusOr<bool> DirectConnection::WriteFrame() {
  if (!writable_) return false;
  if (!outgoing_) {
    if (opened_) {
      outgoing_ = NextFrame();
    } else if (accepted_) {
      outgoing_ = ShortFrame(FrameKind::kHello, "");
      opened_ = true;
    }
    if (!outgoing_) return false;
    for (const grpc::Slice& slice : outgoing_->slices) {
      unwritten_.push_back({const_cast<uint8_t*>(slice.begin()), slice.size()});
    }
  }
  // At least an END follows a chunk.
  const bool more = outgoing_->kind == FrameKind::kChunk;
  while (!unwritten_.empty()) {
    PARLEY_ASSIGN_OR_RETURN(size_t count,
                            socket_->Write(absl::MakeSpan(unwritten_), more));
    writable_ = count > 0;
    if (!writable_) return false;
    for (iovec& piece : unwritten_) {
      const size_t gone = std::min(count, piece.iov_len);
      piece = {static_cast<char*>(piece.iov_base) + gone, piece.iov_len - gone};
      count -= gone;
    }
    std::erase_if(unwritten_, [](const iovec& p) { return p.iov_len == 0; });
  }
  PARLEY_ASSIGN_OR_RETURN(writable_, socket_->Flush());
  if (writable_) outgoing_.reset();
  return writable_;
}

}  // namespace parley
