#include "common/rpc/relay/relay_calls.h"

#include <google/protobuf/io/coded_stream.h>
#include <grpcpp/generic/generic_stub.h>

#include <algorithm>
#include <deque>
#include <optional>

#include "common/rpc/direct/direct_messages.h"
#include "common/rpc/relay/tunnel.h"
#include "common/rpc/status.h"

namespace parley {
namespace {

constexpr size_t kMaxRelayParts = 1024;
constexpr uint32_t kMaxRelayPartBytes = Tunnel::kSegmentBytes + 1024;
// Each gRPC message waits a round trip for its window, so frames are joined.
constexpr size_t kJoinedRelayBytes = 1 << 20;

// What both ends have in common. Frames take the direct connection while there
// is one. That can reorder or lose them, which the tunnels repair.
class RelayPipe : public RelayPort,
                  public std::enable_shared_from_this<RelayPipe> {
 public:
  RelayPipe(RelayHandler handler, LiveCalls* calls)
      : live_(calls), handler_(std::move(handler)) {}

  void Send(const v1::RelayFrame& frame, size_t max_backlog) override {
    if (backlog() > max_backlog) return;
    grpc::Slice bytes(frame.SerializeAsString());
    MutexLock lock(mu_);
    if (!status_.ok()) return;
    // Most peers never relay a link, and need no second connection.
    if (ticket_ && !frame.segments().empty()) {
      if (MakeDirect() != nullptr) direct_->Dial(*ticket_);
      ticket_.reset();
    }
    if (HasDirect()) {
      direct_->Send(grpc::ByteBuffer(&bytes, 1));
      return;
    }
    queued_bytes_ += bytes.size();
    queue_.push_back(std::move(bytes));
    Advance();
  }

  size_t backlog() override {
    MutexLock lock(mu_);
    constexpr size_t kOverhead = 256;  // The memory of an empty frame.
    const auto direct =
        HasDirect() ? direct_->backlog() : DirectMessages::Backlog();
    return queued_bytes_ + direct.bytes +
           kOverhead * (queue_.size() + direct.messages);
  }

  void Close(const absl::Status& why) override { Stop(why, /*cancels=*/true); }

  absl::Status status() override {
    MutexLock lock(mu_);
    return status_;
  }

 protected:
  // gRPC runs no reaction within these, so they are called with the lock.
  virtual void Read(grpc::ByteBuffer* into) = 0;
  virtual void Write(const grpc::ByteBuffer* message) = 0;
  virtual void Cancel(bool is_writing) = 0;
  virtual void End(const absl::Status& why) = 0;  // The last of them.

  void Open() {
    self_ = shared_from_this();
    Read(&in_);
  }

  void OnRead(bool ok) {
    if (!ok)
      return Stop(absl::UnavailableError("the connection has ended"), false);
    Receive(in_);
    in_.Clear();
    MutexLock lock(mu_);
    if (status_.ok()) Read(&in_);
  }

  // After a failed write, the read fails too.
  void OnWritten() {
    MutexLock lock(mu_);
    writing_ = false;
    out_.Clear();
    Advance();
  }

  void OnEnded(const absl::Status& why) {
    const auto self = std::move(self_);
    MutexLock lock(mu_);
    if (!why.ok()) status_ = why;
    if (direct_ != nullptr) direct_->HangUp();
  }

  void KeepTicket(std::optional<DirectTicket> ticket) {
    MutexLock lock(mu_);
    ticket_ = std::move(ticket);
  }

  // The ticket's ID is not secret, so a later connection may have the key.
  std::shared_ptr<DirectMessages> AcceptDirect() {
    MutexLock lock(mu_);
    return HasDirect() ? nullptr : MakeDirect();
  }

 private:
  bool HasDirect() const REQUIRES(mu_) {
    return direct_ != nullptr && direct_->was_opened() && !direct_->closed();
  }

  std::shared_ptr<DirectMessages> MakeDirect() REQUIRES(mu_) {
    direct_ = DirectMessages::Create(live_.calls());
    if (direct_ == nullptr) return nullptr;
    const auto receive = [weak = weak_from_this()](
                             const grpc::ByteBuffer& bytes, const LongField&) {
      const auto self = weak.lock();
      if (self != nullptr) self->Receive(bytes);
      return self != nullptr;
    };
    direct_->Read(/*type=*/nullptr, receive, /*on_loss=*/nullptr);
    return direct_;
  }

  void Receive(const grpc::ByteBuffer& buffer) {
    grpc::Slice bytes;
    if (!buffer.TrySingleSlice(&bytes).ok())
      (void)buffer.DumpToSingleSlice(&bytes);
    auto frame = ParseRelayFrame(
        {reinterpret_cast<const char*>(bytes.begin()), bytes.size()});
    MutexLock lock(handler_mu_);
    if (!status().ok()) return;
    const absl::Status handled =
        frame.ok() ? handler_(shared_from_this(), *std::move(frame))
                   : frame.status();
    if (!handled.ok()) Close(handled);
  }

  void Stop(const absl::Status& why, bool cancels) {
    MutexLock lock(mu_);
    if (!status_.ok()) return;
    status_ = why;
    if (cancels || writing_) Cancel(writing_);
    Advance();
  }

  void Advance() REQUIRES(mu_) {
    if (writing_) return;
    if (!status_.ok()) return End(status_);
    std::vector<grpc::Slice> joined;
    const size_t before = queued_bytes_;
    while (!queue_.empty() && joined.size() < kMaxRelayParts &&
           before - queued_bytes_ < kJoinedRelayBytes) {
      queued_bytes_ -= joined.emplace_back(std::move(queue_.front())).size();
      queue_.pop_front();
    }
    if (joined.empty()) return;
    out_ = grpc::ByteBuffer(joined.data(), joined.size());
    writing_ = true;
    Write(&out_);
  }

  const LiveCalls::Ref live_;
  Mutex handler_mu_;
  const RelayHandler handler_;
  std::shared_ptr<RelayPipe> self_;  // Until the call has ended.
  grpc::ByteBuffer in_, out_;

  Mutex mu_;
  absl::Status status_ GUARDED_BY(mu_);
  std::deque<grpc::Slice> queue_ GUARDED_BY(mu_);
  size_t queued_bytes_ GUARDED_BY(mu_) = 0;
  bool writing_ GUARDED_BY(mu_) = false;
  std::optional<DirectTicket> ticket_ GUARDED_BY(mu_);
  std::shared_ptr<DirectMessages> direct_ GUARDED_BY(mu_);
};

class RelayCaller final
    : public RelayPipe,
      private grpc::ClientBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer> {
 public:
  RelayCaller(const std::string& address, const DialOptions& options,
              RelayHandler handler, LiveCalls* calls)
      : RelayPipe(std::move(handler), calls),
        address_(address),
        request_(&context_, address, options, kMessageTicket) {}

  void Start(std::shared_ptr<grpc::Channel> channel) {
    grpc::GenericStub(std::move(channel))
        .PrepareBidiStreamingCall(&context_, "/parley.v1.Relay/Attach", {},
                                  this);
    AddHold();
    Open();
    StartCall();
  }

 private:
  void Read(grpc::ByteBuffer* into) override { StartRead(into); }
  void Write(const grpc::ByteBuffer* message) override { StartWrite(message); }
  void Cancel(bool) override { context_.TryCancel(); }
  void End(const absl::Status&) override { RemoveHold(); }

  void OnReadInitialMetadataDone(bool ok) override {
    if (ok) KeepTicket(request_.Answer());
  }
  void OnReadDone(bool ok) override { OnRead(ok); }
  void OnWriteDone(bool) override { OnWritten(); }
  void OnDone(const grpc::Status& status) override {
    OnEnded(FromGrpc(status, address_));
  }

  const std::string address_;
  grpc::ClientContext context_;
  const TicketRequest request_;
};

class RelayCallee final
    : public RelayPipe,
      public grpc::ServerBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer> {
 public:
  using RelayPipe::RelayPipe;

  void Start(grpc::CallbackServerContext* context, IssuedTickets* tickets) {
    context_ = context;
    tickets_ = tickets;
    ticket_id_ = tickets->Issue(
        context, [this](IoThread*) { return AcceptDirect(); }, kMessageTicket);
    Open();
  }

 private:
  void Read(grpc::ByteBuffer* into) override { StartRead(into); }
  void Write(const grpc::ByteBuffer* message) override { StartWrite(message); }
  // Cancelling hides the reason, but the caller may never read that write.
  void Cancel(bool is_writing) override {
    if (is_writing) context_->TryCancel();
  }
  void End(const absl::Status& why) override { Finish(ToGrpc(why)); }

  void OnReadDone(bool ok) override { OnRead(ok); }
  void OnWriteDone(bool) override { OnWritten(); }
  void OnDone() override {
    tickets_->Revoke(ticket_id_);
    OnEnded(absl::OkStatus());
  }

  grpc::CallbackServerContext* context_ = nullptr;
  IssuedTickets* tickets_ = nullptr;
  std::string ticket_id_;
};

}  // namespace

absl::StatusOr<v1::RelayFrame> ParseRelayFrame(absl::string_view bytes) {
  const auto size = static_cast<int>(bytes.size());
  // Parsing would take a hundred bytes of memory for each empty part.
  google::protobuf::io::CodedInputStream input(
      reinterpret_cast<const uint8_t*>(bytes.data()), size);
  bool fits = true;
  for (size_t parts = 0; fits && input.CurrentPosition() < size; ++parts) {
    constexpr uint32_t kLengthDelimited = 2;
    uint32_t length = 0;
    fits = parts < kMaxRelayParts && input.ReadTag() % 8 == kLengthDelimited &&
           input.ReadVarint32(&length) && length <= kMaxRelayPartBytes &&
           input.Skip(static_cast<int>(length));
  }
  v1::RelayFrame frame;
  if (fits && frame.ParseFromArray(bytes.data(), size)) {
    // The coordinator replaces each name, and the part must still fit then.
    frame.DiscardUnknownFields();
    if (std::ranges::all_of(
            frame.segments(), [](const v1::RelaySegment& segment) {
              return segment.data().size() + segment.closed().size() <=
                     Tunnel::kSegmentBytes;
            }))
      return frame;
  }
  return absl::InvalidArgumentError(
      "protocol error: a relay frame is malformed or too large");
}

std::shared_ptr<RelayPort> CallRelay(std::shared_ptr<grpc::Channel> channel,
                                     const std::string& address,
                                     const DialOptions& options,
                                     RelayHandler handler, LiveCalls* calls) {
  auto caller = std::make_shared<RelayCaller>(address, options,
                                              std::move(handler), calls);
  caller->Start(std::move(channel));
  return caller;
}

grpc::ServerBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>*
RelayService::Attach(grpc::CallbackServerContext* context) {
  const auto callee =
      std::make_shared<RelayCallee>(make_handler_(*context), &calls_);
  callee->Start(context, tickets_);
  MutexLock lock(mu_);
  std::erase_if(ports_, [](const auto& port) { return port.expired(); });
  ports_.emplace_back(callee);
  return callee.get();
}

void RelayService::CloseAll() {
  MutexLock lock(mu_);
  for (const auto& weak : ports_) {
    if (const auto port = weak.lock())
      port->Close(absl::UnavailableError("the server is shutting down"));
  }
}

}  // namespace parley
