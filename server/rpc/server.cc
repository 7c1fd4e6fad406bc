#include "server/rpc/server.h"

#include <vector>

#include "common/base/status_macros.h"

namespace parley {

absl::StatusOr<std::unique_ptr<RpcServer>> RpcServer::Start(
    const Options& options, Coordinator* coordinator, RunAdmin* admin,
    Access* access) {
  std::unique_ptr<RpcServer> server(
      new RpcServer(options, coordinator, admin, access));
  std::vector<grpc::Service*> services = {&server->coordinator_service_};
  if (admin != nullptr) services.push_back(&server->admin_service_);
  PARLEY_ASSIGN_OR_RETURN(
      server->server_, GrpcServer::Start(options, services, &server->tickets_));
  return server;
}

}  // namespace parley
