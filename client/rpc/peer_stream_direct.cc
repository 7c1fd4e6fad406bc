// A link's dealings with its direct connection (common/rpc/DIRECT.md).
#include <numeric>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/rpc/peer_stream.h"
#include "common/base/status_macros.h"

namespace parley {

void PeerStream::KeepTicket(DirectTicket ticket, absl::Time not_before,
                            LiveCalls* calls) {
  MutexLock lock(mu_);
  ticket_ = std::move(ticket);
  not_before_ = not_before;
  calls_ = calls;
}

bool PeerStream::had_direct() {
  MutexLock lock(mu_);
  return direct_ != nullptr;
}

std::shared_ptr<DirectPayloads> PeerStream::MakeDirect(IoThread* thread,
                                                       LiveCalls* calls) {
  MutexLock lock(mu_);
  if (closing_ || direct_ != nullptr) return nullptr;
  direct_ = std::make_shared<DirectPayloads>(thread, calls, weak_from_this());
  return direct_;
}

void PeerStream::DialDirectFor(const v1::PeerBegin& begin) {
  const uint64_t bytes =
      std::accumulate(begin.bytes().begin(), begin.bytes().end(), uint64_t{0});
  if (bytes < kDirectBytes) return;
  MutexLock lock(mu_);
  if (closing_ || direct_ != nullptr || !ticket_) return;
  if (++long_payloads_ == 1) return;  // it may be the link's only one
  if (absl::Now() < not_before_) {
    if (long_payloads_ > 2) return;
    return LogNoDirect(
        ticket_->address,
        absl::UnavailableError(
            "the previous connection broke; retrying in a few minutes"));
  }
  IoThread* const thread = IoThread::Next();
  if (thread == nullptr) return;
  direct_ = std::make_shared<DirectPayloads>(thread, calls_, weak_from_this());
  direct_->Dial(*ticket_);
}

absl::Status PeerStream::TakeInTurn(v1::PeerMessage message) {
  if (!comes_directly_ || (held_.empty() && !message.has_begin())) {
    return TakeMessage(std::move(message));
  }
  held_bytes_ += message.SpaceUsedLong();
  held_.push_back(std::move(message));
  if (held_bytes_ <= kMaxQueuedBytes) return absl::OkStatus();
  return absl::ResourceExhaustedError(
      "protocol error (is the other side a different Parley version?): too "
      "many messages arrived during an unfinished model transfer");
}

absl::Status PeerStream::ReceiveDirectly() {
  MutexLock lock(mu_);
  if (direct_ == nullptr || (direct_->closed() && !direct_->was_opened())) {
    return absl::InvalidArgumentError(
        "protocol error (is the other side a different Parley version?): a "
        "model was announced on a separate connection that is not open");
  }
  comes_directly_ = true;
  direct_->Receive();
  return absl::OkStatus();
}

void PeerStream::LendBuffer(size_t size, FillBuffer fill) {
  MutexLock taking(taking_);
  std::shared_ptr<PayloadSink> sink;
  if (MutexLock lock(mu_); receiving_ == Receiving::kPayload) sink = sink_;
  if (sink != nullptr) sink->LendBuffer(size, fill);
}

void PeerStream::OnDirectChunk(const std::optional<ChunkView>& chunk) {
  absl::Status status;
  {
    MutexLock taking(taking_);
    if (!closing()) status = TakeDirect(chunk);
  }
  if (!status.ok()) Break(status);
}

absl::Status PeerStream::TakeDirect(const std::optional<ChunkView>& chunk) {
  if (chunk) return TakeChunk(chunk->header, {chunk->data});
  comes_directly_ = false;
  held_.emplace_front().mutable_end();
  held_bytes_ = 0;
  for (v1::PeerMessage& message : std::exchange(held_, {})) {
    PARLEY_RETURN_IF_ERROR(TakeInTurn(std::move(message)));
  }
  return absl::OkStatus();
}

void PeerStream::OnDirectClosed(bool was_opened, const absl::Status& why) {
  {
    MutexLock lock(mu_);
    if (closing_) return;
    if (!was_opened && ticket_) LogNoDirect(ticket_->address, why);
  }
  if (MutexLock taking(taking_); !was_opened && !comes_directly_) return;
  Close(absl::UnavailableError(
            absl::StrCat("the direct connection for model transfers was lost: ",
                         why.message())),
        /*flush=*/true);
}

}  // namespace parley
