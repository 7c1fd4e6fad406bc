#include "client/rpc/session_stream.h"

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/rpc/status.h"
#include "common/wire/protocol_version.h"

namespace parley {
namespace {

constexpr char kSession[] = "/parley.v1.Coordinator/Session";
// A direct connection that has carried this many tasks counts as reliable.
constexpr int kTasksToProve = 256;
constexpr int kMaxTasksBeforeDirect = 1024;

}  // namespace

SessionStream::SessionStream(std::shared_ptr<grpc::Channel> channel,
                             std::string address, SessionListener* listener,
                             const DialOptions& options,
                             std::shared_ptr<DirectTransfers> direct,
                             LiveCalls* calls,
                             std::atomic<int>* tasks_before_direct)
    : stub_(std::move(channel)),
      address_(std::move(address)),
      listener_(listener),
      call_(options.security.tls),
      ticket_request_(std::in_place, call_.context(), address_, options),
      direct_(std::move(direct)),
      message_ticket_(call_.context(), address_, options, kMessageTicket),
      calls_(calls),
      tasks_before_direct_(*tasks_before_direct),
      tasks_before_dial_(*tasks_before_direct) {
  stub_.PrepareBidiStreamingCall(call_.context(), kSession, {}, this);
  AddMultipleHolds(2);  // One for reading, and one for writing.
  StartRead(&in_);
  StartCall();
}

SessionStream::~SessionStream() {
  Handoff::Release();  // This thread is about to wait.
  call_.context()->TryCancel();
  HangUpDirect();
  pacer_.Release();
  MutexLock lock(mu_);
  while (!done_) ended_.Wait(mu_);
}

void SessionStream::SendWith(v1::ClientMessage message,
                             const Attachments& attached) {
  const bool is_result = message.has_update_ready() || message.has_surveyed();
  grpc::ByteBuffer bytes = EncodeSessionMessage(std::move(message), attached);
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
    if (messages_ != nullptr && messages_->closed() && !sends_direct_) {
      messages_.reset();
      LogInfo("cannot open a direct connection for messages to ", address_,
              "; sending them over gRPC, which is slower");
    }
    if (!sends_direct_ && messages_ != nullptr && messages_->was_opened() &&
        !messages_->closed()) {
      sends_direct_ = true;
      queue_.push_back(DirectMessages::Marker());
    }
    if (sends_direct_ && DirectMessages::Fits(bytes)) {
      messages_->Send(bytes);
    } else {
      queue_.push_back(std::move(bytes));
    }
  }
  Advance();
}

void SessionStream::OnReadDone(bool ok) {
  if (const auto direct = std::exchange(reading_, nullptr)) {
    return direct->AfterReading([this, ok] { OnReadDone(ok); });
  }
  if (ok && ((DirectMessages::IsMarker(in_) && ReadDirect()) || Receive(in_))) {
    return StartRead(&in_);
  }
  {
    MutexLock lock(mu_);
    broken_ = true;
  }
  Advance();
  RemoveHold();
}

bool SessionStream::Receive(grpc::ByteBuffer& bytes, LongField field) {
  v1::ServerMessage message;
  const absl::Status read =
      DecodeSessionMessage(&bytes, &message, std::move(field));
  bytes.Clear();
  if (!call_.OnMessage() || !read.ok() ||
      (missed_messages_ && !message.has_goodbye())) {
    call_.context()->TryCancel();
    return false;
  }
  if (message.has_goodbye() &&
      !call_.context()->GetServerInitialMetadata().contains(kProtocolKey)) {
    // The site rejoins by itself once its coordinator has been upgraded too.
    message.mutable_goodbye()->set_reason(
        std::string(UnversionedCoordinator().message()));
    message.mutable_goodbye()->set_retry(true);
  }
  // A device that is not selected needs no second connection.
  const bool may_transfer = !message.has_goodbye() && !message.has_pulse() &&
                            !message.notice().has_finished_fleet() &&
                            message.notice().check_in_ms() == 0;
  if (ticket_request_ && may_transfer && SendingBandwidth() == nullptr) {
    if (auto ticket = ticket_request_->Answer()) direct_->Open(*ticket);
    ticket_request_.reset();
  }
  if (message.has_task() && SendingBandwidth() == nullptr) {
    if (--tasks_before_dial_ == 0) DialDirect();
    if (tasks_before_dial_ == -kTasksToProve)
      tasks_before_direct_ = kTasksBeforeDirect;
  }
  listener_->OnMessage(std::move(message));
  return true;
}

void SessionStream::DialDirect() {
  const std::optional<DirectTicket> ticket = message_ticket_.Answer();
  if (!ticket) return;
  MutexLock lock(mu_);
  messages_ = DirectMessages::Create(calls_);
  if (messages_ != nullptr) messages_->Dial(*ticket);
}

bool SessionStream::ReadDirect() {
  MutexLock lock(mu_);
  if (!sends_direct_) return false;
  reading_ = messages_;
  reading_->Read(v1::ServerMessage::descriptor(),
                 std::bind_front(&SessionStream::Receive, this),
                 [this] { OnDirectLost(); });
  return true;
}

// The coordinator is left to end the call, because it may have sent a goodbye.
void SessionStream::OnDirectLost() {
  missed_messages_ = true;
  tasks_before_direct_ =
      std::min(4 * tasks_before_direct_, kMaxTasksBeforeDirect);
  {
    MutexLock lock(mu_);
    queue_.push_back(DirectMessages::Marker());
  }
  Advance();
}

void SessionStream::HangUpDirect() {
  MutexLock lock(mu_);
  if (messages_ != nullptr) messages_->HangUp();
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
  absl::Status why = FromGrpc(status, address_);
  if (missed_messages_ && absl::IsCancelled(why)) {
    why = absl::CancelledError(
        "the direct connection for messages broke or stalled (PARLEY_DIRECT=0 "
        "turns such connections off)");
  }
  listener_->OnClosed(call_.Finish(why));
  direct_->Close();
  HangUpDirect();
  MutexLock lock(mu_);
  done_ = true;
  ended_.SignalAll();
}

}  // namespace parley
