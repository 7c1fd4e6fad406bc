#include "client/rpc/peer_service.h"

#include <grpcpp/support/server_callback.h>

#include <optional>
#include <utility>

#include "client/rpc/peer_stream.h"
#include "common/base/status_macros.h"
#include "common/rpc/call_end.h"
#include "common/rpc/status.h"
#include "common/rpc/tls/credentials.h"

namespace parley {
namespace {

using ExchangeReactor =
    grpc::ServerBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>;

// A stream that another peer opened, and is unknown until its hello. Lives
// until OnDone, and as long as its link.
class AcceptedStream final : public PeerStream, private ExchangeReactor {
 public:
  AcceptedStream(grpc::CallbackServerContext* context, PeerAcceptor* acceptor,
                 absl::Duration hello_timeout, std::atomic<int>* strangers,
                 LiveCalls* calls, const TlsFiles& tls, const PinnedKeys& keys)
      : PeerStream(nullptr, hello_timeout, tls, TlsRole::kClient, keys),
        call_end_(context),
        origin_{context->peer(), CertificateOf(*context).name},
        acceptor_(acceptor),
        strangers_(strangers),
        live_(calls),
        context_(context) {}

  // To be returned to gRPC.
  ExchangeReactor* Start(IssuedTickets* tickets) {
    self_ = shared_from_this();
    tickets_ = tickets;
    ticket_id_ = tickets->Issue(context_, [this](IoThread* thread) {
      return MakeDirect(thread, live_->calls());
    });
    ++*strangers_;
    Open();
    return this;
  }

 private:
  void Read(grpc::ByteBuffer* into) override {
    if (!finished_) StartRead(into);
  }
  void Write(const grpc::ByteBuffer* message) override { StartWrite(message); }
  void End(const absl::Status& status) override {
    finished_ = true;
    call_end_.Finish([this, status = ToGrpc(status)] { Finish(status); });
  }
  void Cancel() override { call_end_.Cancel(); }
  std::shared_ptr<const grpc::AuthContext> PeerAuthContext() override {
    return context_->auth_context();
  }
  PeerLinkListener* Introduce(const v1::PeerHello& hello) override {
    origin_.brings_model = hello.brings_model();
    LeaveStrangers();
    return acceptor_->Accept(std::move(origin_),
                             std::make_unique<StreamLink>(shared_from_this()));
  }

  void OnReadDone(bool ok) override { OnRead(ok); }
  void OnWriteDone(bool ok) override { OnWritten(ok); }
  void OnDone() override {
    tickets_->Revoke(ticket_id_);
    OnEnded(absl::OkStatus());
    LeaveStrangers();
    const std::shared_ptr<PeerStream> self = std::move(self_);
    live_.reset();
  }

  void LeaveStrangers() {
    if (std::exchange(stranger_, false)) --*strangers_;
  }

  CallEnd call_end_;
  PeerOrigin origin_;
  PeerAcceptor* const acceptor_;
  std::atomic<int>* const strangers_;
  bool stranger_ = true;
  std::atomic<bool> finished_{false};
  std::optional<LiveCalls::Ref> live_;          // until OnDone
  std::shared_ptr<PeerStream> self_;            // until OnDone
  grpc::CallbackServerContext* const context_;  // likewise
  IssuedTickets* tickets_ = nullptr;
  std::string ticket_id_;
};

class RefusedStream final : public ExchangeReactor {
 public:
  explicit RefusedStream(const absl::Status& why) { Finish(ToGrpc(why)); }
  void OnDone() override { delete this; }
};

}  // namespace

ExchangeReactor* PeerService::Exchange(grpc::CallbackServerContext* context) {
  if (strangers_ >= kMaxStrangers) {
    return new RefusedStream(absl::ResourceExhaustedError(
        "too many incoming connections have not completed their handshake"));
  }
  return std::make_shared<AcceptedStream>(context, acceptor_, hello_timeout_,
                                          &strangers_, &calls_, tls_, keys_)
      ->Start(&tickets_);
}

absl::StatusOr<std::unique_ptr<PeerServer>> PeerServer::Start(
    const GrpcServer::Options& options, PeerAcceptor* acceptor,
    absl::Duration hello_timeout, const PinnedKeys& keys,
    RelayService::MakeHandler tunnels) {
  std::unique_ptr<PeerServer> server(
      new PeerServer(acceptor, hello_timeout, options, keys));
  std::vector<grpc::Service*> services = {&server->service_};
  if (tunnels) {
    server->relay_ = std::make_unique<RelayService>(std::move(tunnels),
                                                    server->service_.tickets());
    services.push_back(server->relay_.get());
  }
  PARLEY_ASSIGN_OR_RETURN(
      server->server_,
      GrpcServer::Start(options, services, server->service_.tickets()));
  return server;
}

PeerServer::~PeerServer() {
  if (relay_ != nullptr) relay_->CloseAll();
  if (server_ != nullptr) server_->Shutdown(PeerStream::kHangUpTimeout);
}

}  // namespace parley
