#include "client/rpc/peer_stream.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/rpc/tls/certificate_name.h"
#include "common/rpc/tls/openssl_ptr.h"
#include "common/rpc/tls/public_key.h"

namespace parley {
namespace {

// Shorter messages are control messages, which a bandwidth cap does not delay.
constexpr size_t kMinPacedBytes = 256;

std::chrono::system_clock::time_point After(absl::Duration delay) {
  return absl::ToChronoTime(absl::Now() + delay);
}

}  // namespace

// ----------------------------------------------------------------- the link

void PeerStream::Send(const v1::PeerMessage& message) {
  Enqueue({EncodePeerMessage(message), nullptr});
}

void PeerStream::SendPayload(const v1::PeerMessage& begin,
                             std::shared_ptr<ChunkSource> source) {
  PARLEY_CHECK(begin.has_begin() && source != nullptr);
  v1::PeerMessage message = begin;
  {
    MutexLock lock(mu_);
    message.mutable_begin()->set_direct(direct_ != nullptr &&
                                        direct_->was_opened());
  }
  Enqueue({EncodePeerMessage(message), std::move(source),
           message.begin().direct(),
           message.begin().step().use() == v1::ALL_TO_ALL});
  DialDirectFor(begin.begin());
}

void PeerStream::ReceivePayload(std::shared_ptr<PayloadSink> sink) {
  std::shared_ptr<PayloadSink> replaced;  // destroyed without the lock
  {
    MutexLock lock(mu_);
    if (closing_) return;
    // What comes for another sink now, nobody waits for any more.
    if (sink_ != nullptr) receiving_ = Receiving::kPassingOver;
    replaced = std::move(sink_);
    std::swap(next_sink_, sink);
  }
}

void PeerStream::HangUp() {
  {
    MutexLock lock(mu_);
    listener_ = nullptr;
    detached_ = true;
    while (telling_) told_.Wait(mu_);
  }
  Close(absl::OkStatus(), /*flush=*/true);
}

template <typename F>
void PeerStream::Tell(F call) {
  PeerLinkListener* listener;
  {
    MutexLock lock(mu_);
    listener = listener_;
    if (listener == nullptr) return;
    telling_ = true;
  }
  call(listener);
  MutexLock lock(mu_);
  telling_ = false;
  told_.SignalAll();
}

// ---------------------------------------------------------- begin and end

void PeerStream::Open() {
  hello_alarm_.Set(After(hello_timeout_), [weak = weak_from_this()](bool ok) {
    const std::shared_ptr<PeerStream> stream = weak.lock();
    if (!ok || stream == nullptr) return;
    stream->Close(absl::DeadlineExceededError(
                      "timed out waiting for the other peer's handshake"),
                  /*flush=*/false);
  });
  Read(&in_);
}

void PeerStream::Close(const absl::Status& why, bool flush) {
  std::deque<Waiting> queue;  // destroyed without the lock, as are these
  std::shared_ptr<ChunkSource> source;
  std::shared_ptr<PayloadSink> sink, next_sink;
  {
    MutexLock lock(mu_);
    if (!closing_) {
      closing_ = true;
      why_.Update(why);
      hang_up_alarm_.Set(After(kHangUpTimeout),
                         [weak = weak_from_this()](bool ok) {
                           const auto stream = weak.lock();
                           if (ok && stream != nullptr) stream->Cancel();
                         });
    }
    if (direct_ != nullptr) direct_->HangUp();
    source = std::move(source_);
    sink = std::move(sink_);
    next_sink = std::move(next_sink_);
    queue.swap(queue_);
    for (Waiting& waiting : queue) {
      // A payload that has not begun never will.
      if (flush && waiting.source == nullptr) {
        queue_.push_back(std::move(waiting));
      }
    }
  }
  write_pacer_.Release();
  read_pacer_.Release();
  Advance();
}

bool PeerStream::closing() {
  MutexLock lock(mu_);
  return closing_;
}

void PeerStream::Break(const absl::Status& why) {
  {
    // The peer may answer the goodbye by hanging up before Close is reached.
    MutexLock lock(mu_);
    if (!closing_) why_.Update(why);
  }
  v1::PeerMessage message;
  message.mutable_goodbye()->set_reason(std::string(why.message()));
  message.mutable_goodbye()->set_retry(true);
  Send(message);
  Close(why, /*flush=*/true);
}

void PeerStream::OnEnded(const absl::Status& status) {
  hello_alarm_.Cancel();
  absl::Status why;
  {
    MutexLock lock(mu_);
    why = why_;
    if (std::exchange(closing_, true)) hang_up_alarm_.Cancel();
    if (direct_ != nullptr) direct_->HangUp();
  }
  // gRPC knows best why a connection broke.
  if (why.ok() || (absl::IsUnavailable(why) && !status.ok())) why = status;
  if (why.ok()) {
    why = absl::UnavailableError("the other peer closed the connection");
  }
  MutexLock taking(taking_);
  trust_watch_.reset();
  Tell([&](PeerLinkListener* listener) { listener->OnClosed(why); });
  MutexLock lock(mu_);
  listener_ = nullptr;
}

// ------------------------------------------------------------------ writing

void PeerStream::Enqueue(Waiting waiting) {
  const size_t size = waiting.bytes.Length();
  bool too_slow = false;
  {
    MutexLock lock(mu_);
    if (closing_ || broken_) return;
    const size_t payloads =
        waiting.source == nullptr
            ? 0
            : std::count_if(queue_.begin(), queue_.end(), [](const Waiting& w) {
                return w.source != nullptr;
              });
    too_slow = queued_bytes_ + size > kMaxQueuedBytes ||
               payloads >= DirectPayloads::kMostWaiting;
    if (!too_slow) {
      queued_bytes_ += size;
      queue_.push_back(std::move(waiting));
    }
  }
  if (!too_slow) return Advance();
  Close(absl::ResourceExhaustedError(
            "the other peer reads too slowly: the send buffer is full"),
        /*flush=*/false);
}

void PeerStream::Advance(std::optional<bool> written) {
  std::shared_ptr<ChunkSource> source;
  std::deque<Waiting> dropped;
  std::optional<absl::Status> end;
  if (written) {
    out_.Clear();
    if (*written && out_is_chunk_) ++chunks_;
    out_is_chunk_ = false;
  }
  {
    MutexLock lock(mu_);
    if (written) {
      writing_ = false;
      if (!*written) {
        broken_ = true;
        dropped.swap(queue_);
        source = std::exchange(source_, nullptr);
      }
    }
    if (writing_ || ended_) return;
    if (!queue_.empty() &&
        (queue_.front().source == nullptr || source_ == nullptr)) {
      out_ = std::move(queue_.front().bytes);
      if (queue_.front().direct) {
        direct_->Send(std::move(queue_.front().source),
                      queue_.front().all_to_all);
      } else if (queue_.front().source != nullptr) {
        source_ = std::move(queue_.front().source);
      }
      queue_.pop_front();
      queued_bytes_ -= out_.Length();
      writing_ = true;
    } else if (source_ != nullptr) {
      source = source_;
      writing_ = true;
    } else if (closing_ || broken_) {
      ended_ = true;
      end = why_;
    } else {
      return;
    }
  }
  // One thread at a time comes here, and none after End.
  if (end) {
    read_pacer_.Release();
    return End(*end);
  }
  if (source != nullptr) {
    if (const std::optional<ChunkView> chunk = source->Next()) {
      out_ = EncodePeerChunk(*chunk, source);
      out_is_chunk_ = true;
      return write_pacer_.Pass(out_.Length(), [this] { Write(&out_); });
    } else {
      v1::PeerMessage message;
      message.mutable_end();
      out_ = EncodePeerMessage(message);
      MutexLock lock(mu_);
      source_.reset();  // or was by Close
    }
  }
  Write(&out_);
}

// ------------------------------------------------------------------ reading

void PeerStream::OnRead(bool ok) {
  if (!ok) {
    absl::Status why;
    // If two dials cross, the peer hangs up before its key has been checked.
    if (!pinned_keys_.empty() && !ChainOf(PeerAuthContext().get()).empty())
      why = CheckPin();
    why.Update(absl::UnavailableError(
        "the other peer closed the connection, or the network failed"));
    return Close(why, /*flush=*/false);
  }
  const size_t bytes = in_.Length();
  absl::Status status;
  {
    MutexLock taking(taking_);
    // What still comes then is read, for the peer to get on, and passed over.
    if (!closing()) status = Take();
  }
  if (!status.ok()) Break(status);
  in_.Clear();
  if (bytes < kMinPacedBytes) return Read(&in_);
  read_pacer_.After(bytes, [this] { Read(&in_); });
}

absl::Status PeerStream::CheckPin() {
  const auto chain = ParsePeerChain(ChainOf(PeerAuthContext().get()));
  const auto pin =
      chain.empty()
          ? pinned_keys_.end()
          : pinned_keys_.find(FingerprintOfCertificate(chain[0].get()));
  if (pin != pinned_keys_.end() &&
      pin->second == NameInCertificate(chain[0].get()))
    return absl::OkStatus();
  return absl::PermissionDeniedError(
      "the other peer is not trusted: its key is not pinned in "
      "secure_sum.sites");
}

absl::Status PeerStream::WatchPeer() {
  const auto explain = [](const absl::Status& why) {
    return absl::Status(
        why.code(),
        absl::StrCat("the other peer is not trusted: ", why.message()));
  };
  if (!pinned_keys_.empty()) PARLEY_RETURN_IF_ERROR(CheckPin());
  auto watch = TrustWatch::Start(
      tls_, PeerAuthContext().get(), peer_role_,
      [weak = weak_from_this(), explain](const absl::Status& why) {
        if (const auto stream = weak.lock()) stream->Break(explain(why));
      });
  if (!watch.ok()) return explain(watch.status());
  trust_watch_ = *std::move(watch);
  return absl::OkStatus();
}

absl::Status PeerStream::Take() {
  if (!greeted_) PARLEY_RETURN_IF_ERROR(WatchPeer());
  v1::PeerMessage message;
  std::optional<ReceivedChunk> chunk;
  absl::Status status = DecodePeerMessage(&in_, &message, &chunk);
  if (!status.ok()) return status;
  if (comes_directly_ && (chunk || message.has_end())) {
    return absl::InvalidArgumentError(
        "protocol error (is the other side a different Parley version?): "
        "received model data on two connections at once");
  }
  if (chunk) return TakeChunk(chunk->header, chunk->pieces);
  return TakeInTurn(std::move(message));
}

absl::Status PeerStream::TakeMessage(v1::PeerMessage message) {
  if (!std::exchange(greeted_, true)) {
    hello_alarm_.Cancel();
    bool introduced;
    {
      MutexLock lock(mu_);
      introduced = listener_ != nullptr || detached_;
    }
    if (!introduced) {
      if (!message.has_hello() && !message.has_reverse_hello()) {
        return absl::InvalidArgumentError(
            "protocol error (is the other side a different Parley version?): "
            "the first message must be a handshake (PeerHello)");
      }
      PeerLinkListener* const listener = Introduce(
          message.has_hello() ? message.hello() : message.reverse_hello());
      MutexLock lock(mu_);
      if (!detached_) listener_ = listener;
    }
  }
  const v1::PeerMessage::KindCase kind = message.kind_case();
  if (kind == v1::PeerMessage::KIND_NOT_SET) return absl::OkStatus();  // newer
  std::shared_ptr<PayloadSink> begins;
  {
    MutexLock lock(mu_);
    if (kind == v1::PeerMessage::kBegin) {
      if (receiving_ != Receiving::kNothing) {
        return absl::InvalidArgumentError(
            "protocol error (is the other side a different Parley version?): a "
            "new transfer began before the previous one ended");
      }
      receiving_ = Receiving::kPayload;
      begins = sink_ = std::exchange(next_sink_, nullptr);
      if (begins != nullptr) next_sink_ = begins->TakeSuccessor();
    } else if (kind == v1::PeerMessage::kEnd &&
               receiving_ == Receiving::kNothing) {
      return absl::InvalidArgumentError(
          "protocol error (is the other side a different Parley version?): "
          "received the end of a transfer that had not begun");
    }
  }
  if (message.begin().direct()) {
    PARLEY_RETURN_IF_ERROR(ReceiveDirectly());
  } else if (message.has_begin()) {
    DialDirectFor(message.begin());
  }
  if (begins != nullptr) begins->Begin(message.begin());
  begins.reset();
  Tell([&](PeerLinkListener* listener) {
    listener->OnMessage(std::move(message));
  });
  if (kind == v1::PeerMessage::kEnd) FinishPayload();
  return absl::OkStatus();
}

absl::Status PeerStream::TakeChunk(const ChunkHeader& header,
                                   absl::Span<const absl::string_view> pieces) {
  std::shared_ptr<PayloadSink> sink;
  {
    MutexLock lock(mu_);
    if (receiving_ == Receiving::kNothing) {
      return absl::InvalidArgumentError(
          "protocol error (is the other side a different Parley version?): "
          "received a chunk of data outside a transfer");
    }
    ++chunks_;
    if (receiving_ == Receiving::kPassingOver) return absl::OkStatus();
    sink = sink_;
  }
  const absl::Status status =
      sink == nullptr ? absl::FailedPreconditionError(
                            "protocol error (is the other side a different "
                            "Parley version?): received unexpected model data")
                      : sink->Write(header, pieces);
  if (!status.ok()) EndPayload(sink, Receiving::kPassingOver, status);
  return absl::OkStatus();
}

void PeerStream::FinishPayload() {
  std::shared_ptr<PayloadSink> sink;
  {
    MutexLock lock(mu_);
    if (receiving_ != Receiving::kPayload) {
      receiving_ = Receiving::kNothing;
      return;
    }
    sink = sink_;
  }
  EndPayload(sink, Receiving::kNothing,
             sink == nullptr
                 ? absl::FailedPreconditionError(
                       "protocol error (is the other side a different Parley "
                       "version?): received unexpected model data")
                 : sink->Finish());
}

void PeerStream::EndPayload(const std::shared_ptr<PayloadSink>& sink,
                            Receiving next,
                            const absl::StatusOr<uint64_t>& bytes) {
  {
    MutexLock lock(mu_);
    const bool replaced = receiving_ == Receiving::kPassingOver;
    receiving_ = next;
    if (replaced || sink_ != sink) return;
    sink_.reset();
  }
  Tell([&](PeerLinkListener* listener) { listener->OnPayload(bytes); });
}

}  // namespace parley
