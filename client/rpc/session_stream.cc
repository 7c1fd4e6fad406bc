#include "client/rpc/session_stream.h"

#include <utility>

#include "common/rpc/status.h"

namespace parley {
namespace {

constexpr char kSession[] = "/parley.v1.Coordinator/Session";

}  // namespace

SessionStream::SessionStream(std::shared_ptr<grpc::Channel> channel,
                             std::string address, SessionListener* listener,
                             const DialOptions& options,
                             std::shared_ptr<DirectTransfers> direct)
    : stub_(std::move(channel)),
      address_(std::move(address)),
      listener_(listener),
      call_(options.security.tls),
      ticket_request_(std::in_place, call_.context(), address_, options),
      direct_(std::move(direct)) {
  stub_.PrepareBidiStreamingCall(call_.context(), kSession, {}, this);
  AddHold();
  StartRead(&in_);
  StartCall();
}

SessionStream::~SessionStream() {
  call_.context()->TryCancel();
  pacer_.Release();
  MutexLock lock(mu_);
  while (!done_) ended_.Wait(mu_);
}

void SessionStream::Send(v1::ClientMessage message) {
  const bool is_result = message.has_update_ready() || message.has_surveyed();
  grpc::ByteBuffer bytes = EncodeSessionMessage(std::move(message), nullptr);
  const size_t size = bytes.Length();
  if (is_result) {
    return pacer_.Pass(size, [this, bytes = std::move(bytes)]() mutable {
      Enqueue(std::move(bytes));
    });
  }
  if (Bandwidth* const cap = SendingBandwidth()) cap->Charge(size);
  Enqueue(std::move(bytes));
}

void SessionStream::Enqueue(grpc::ByteBuffer bytes) {
  {
    MutexLock lock(mu_);
    if (broken_) return;
    queue_.push_back(std::move(bytes));
  }
  Advance();
}

void SessionStream::OnReadDone(bool ok) {
  if (ok) {
    v1::ServerMessage message;
    const absl::Status read = DecodeSessionMessage(&in_, &message);
    in_.Clear();
    if (call_.OnMessage() && read.ok()) {
      // A device that is not selected needs no second connection.
      const bool may_transfer = !message.has_goodbye() &&
                                !message.has_pulse() &&
                                !message.notice().has_finished_fleet() &&
                                message.notice().check_in_ms() == 0;
      if (ticket_request_ && may_transfer && SendingBandwidth() == nullptr) {
        if (auto ticket = ticket_request_->Answer()) direct_->Open(*ticket);
        ticket_request_.reset();
      }
      listener_->OnMessage(std::move(message));
      StartRead(&in_);
      return;
    }
    call_.context()->TryCancel();
  }
  {
    MutexLock lock(mu_);
    broken_ = true;
  }
  Advance();
}

void SessionStream::OnWriteDone(bool ok) {
  {
    MutexLock lock(mu_);
    writing_ = false;
    out_.Clear();
    if (!ok) broken_ = true;
  }
  Advance();
}

void SessionStream::Advance() {
  bool release = false;
  {
    MutexLock lock(mu_);
    if (writing_ || !holding_) return;
    if (broken_) {
      holding_ = false;
      release = true;
    } else if (!queue_.empty()) {
      out_ = std::move(queue_.front());
      queue_.pop_front();
      writing_ = true;
    } else {
      return;
    }
  }
  // Only one thread at a time comes here, and none after the release.
  if (release) {
    RemoveHold();
  } else {
    StartWrite(&out_);
  }
}

void SessionStream::OnDone(const grpc::Status& status) {
  listener_->OnClosed(call_.Finish(FromGrpc(status, address_)));
  direct_->Close();
  MutexLock lock(mu_);
  done_ = true;
  ended_.SignalAll();
}

}  // namespace parley
