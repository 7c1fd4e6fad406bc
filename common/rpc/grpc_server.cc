#include "common/rpc/grpc_server.h"

#include <grpcpp/ext/health_check_service_server_builder_option.h>
#include <grpcpp/ext/proto_server_reflection_plugin.h>
#include <grpcpp/health_check_service_interface.h>
#include <grpcpp/resource_quota.h>
#include <grpcpp/server_builder.h>

#include "absl/time/clock.h"
#include "common/base/status_macros.h"
#include "common/rpc/address.h"
#include "common/rpc/tls/enrolment_tls.h"

namespace parley {
namespace {

using ExternalType =
    grpc::ServerBuilder::experimental_type::ExternalConnectionType;

// Removes reflection, which gRPC adds to every server of the process.
class WithoutPlugins final : public grpc::ServerBuilderOption {
 public:
  void UpdateArguments(grpc::ChannelArguments*) override {}
  void UpdatePlugins(std::vector<std::unique_ptr<grpc::ServerBuilderPlugin>>*
                         plugins) override {
    plugins->clear();
  }
};

}  // namespace

// A separate server with small limits of its own, so that strangers can neither
// call the other services nor use up their memory.
absl::StatusOr<std::unique_ptr<Listener::Acceptor>> GrpcServer::StartEnrolment(
    const Options& options) {
  if (options.enrolment == nullptr) return nullptr;
  PARLEY_ASSIGN_OR_RETURN(enrolment_credentials_,
                          MakeEnrolmentServerCredentials(options.security.tls));
  grpc::ServerBuilder builder;
  builder.SetOption(std::make_unique<WithoutPlugins>());
  builder.SetOption(
      std::make_unique<grpc::HealthCheckServiceServerBuilderOption>(nullptr));
  builder.SetResourceQuota(
      grpc::ResourceQuota("enrolment").Resize(64 << 20).SetMaxThreads(64));
  builder.SetMaxReceiveMessageSize(16 << 10);
  builder.AddChannelArgument(GRPC_ARG_MAX_CONCURRENT_STREAMS, 1);
  builder.AddChannelArgument(GRPC_ARG_ENABLE_CHANNELZ, 0);
  for (const char* limit :
       {GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS, GRPC_ARG_MAX_CONNECTION_AGE_MS,
        GRPC_ARG_MAX_CONNECTION_AGE_GRACE_MS}) {
    builder.AddChannelArgument(limit, kHandshakeTimeoutMs);
  }
  builder.RegisterService(options.enrolment);
  auto acceptor = builder.experimental().AddExternalConnectionAcceptor(
      ExternalType::FROM_FD, enrolment_credentials_);
  enrolment_ = builder.BuildAndStart();
  if (enrolment_ != nullptr) return acceptor;
  return absl::UnavailableError(
      "cannot start the enrolment service; see the log for details");
}

absl::StatusOr<std::unique_ptr<GrpcServer>> GrpcServer::Start(
    const Options& options, const std::vector<grpc::Service*>& services,
    IssuedTickets* tickets) {
  PARLEY_ASSIGN_OR_RETURN(
      auto credentials,
      MakeServerCredentials(options.address, options.security));
  std::vector<std::string> addresses = {options.address};
  for (const std::string& address : options.further_addresses) {
    if (options.security.tls.empty()) {
      PARLEY_RETURN_IF_ERROR(
          CheckInsecure(address, options.security.allow_insecure));
    }
    addresses.push_back(address);
  }
  grpc::EnableDefaultHealthCheckService(true);
  grpc::reflection::InitProtoReflectionServerBuilderPlugin();

  std::unique_ptr<GrpcServer> server(new GrpcServer);
  grpc::ServerBuilder builder;
  SetServerArguments(&builder, options.lookahead_bytes, options.keepalive);
  builder.SetResourceQuota(grpc::ResourceQuota("server").Resize(
      static_cast<size_t>(options.memory_bytes)));
  // Only reflection is served by threads of its own.
  builder.SetSyncServerOption(grpc::ServerBuilder::NUM_CQS, 1);
  builder.SetSyncServerOption(grpc::ServerBuilder::MAX_POLLERS, 1);
  for (grpc::Service* service : services) builder.RegisterService(service);
  PARLEY_ASSIGN_OR_RETURN(
      server->listener_,
      Listener::Open(addresses, options.max_connections, options.owner_only));
  if (!options.keepalive) server->listener_->KeepStalledConnections();
  std::unique_ptr<Listener::Acceptor> acceptor =
      builder.experimental().AddExternalConnectionAcceptor(
          ExternalType::FROM_FD, credentials);
  server->credentials_ = std::move(credentials);
  server->server_ = builder.BuildAndStart();
  if (server->server_ == nullptr) {
    return absl::UnavailableError(
        "cannot start the gRPC server; see the log for details");
  }
  PARLEY_ASSIGN_OR_RETURN(auto enrolment, server->StartEnrolment(options));
  server->listener_->Start(std::move(acceptor), tickets, options.on_refusal,
                           std::move(enrolment));
  return server;
}

GrpcServer::~GrpcServer() { Shutdown(absl::ZeroDuration()); }

void GrpcServer::Shutdown(absl::Duration grace) {
  if (server_ == nullptr) return;
  listener_->Stop();
  if (enrolment_ != nullptr) {
    enrolment_->Shutdown(absl::ToChronoTime(absl::Now()));
    enrolment_.reset();
  }
  server_->GetHealthCheckService()->SetServingStatus(false);
  server_->Shutdown(absl::ToChronoTime(absl::Now() + grace));
  server_->Wait();
  server_.reset();
}

}  // namespace parley
