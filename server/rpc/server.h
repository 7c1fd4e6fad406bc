// The coordinator's gRPC server: one port for clients, admin, health checks and
// reflection.
#ifndef PARLEY_SERVER_RPC_SERVER_H_
#define PARLEY_SERVER_RPC_SERVER_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/rpc/grpc_server.h"
#include "server/access/access.h"
#include "server/host/run_admin.h"
#include "server/rpc/admin_service.h"
#include "server/rpc/coordinator_service.h"
#include "server/rpc/relay_admission.h"
#include "server/run/coordinator.h"

namespace parley {

// Serves from Start until Shutdown or destruction. Thread-compatible.
class RpcServer {
 public:
  using Options = GrpcServer::Options;

  // All must outlive the server; without `admin` there is no Admin service,
  // and without `sites` it lists no sites. With the folder of an `authority`,
  // it enrols and renews members. With `pulses`, it responds to heartbeats, so
  // that clients soon turn to a standby. Errors are those of GrpcServer.
  static absl::StatusOr<std::unique_ptr<RpcServer>> Start(
      const Options& options, Coordinator* coordinator, RunAdmin* admin,
      Access* access = Access::Unrestricted(), SiteDirectory* sites = nullptr,
      const std::string& authority = "", bool pulses = false);

  int port() const { return server_->port(); }  // 0 at a Unix socket
  int room() const { return server_->room(); }  // for connections, about

  // As GrpcServer's. Close the sessions before.
  void Shutdown(absl::Duration grace) {
    relay_service_.CloseAll();
    server_->Shutdown(grace);
  }

 private:
  RpcServer(const Options& options, Coordinator* coordinator, RunAdmin* admin,
            Access* access, SiteDirectory* sites, bool pulses)
      : tickets_(options.direct, !options.security.tls.empty()),
        coordinator_service_(coordinator, access, &tickets_, sites, pulses),
        relay_service_(AdmitToRelay(coordinator, access), &tickets_),
        admin_service_(admin, absl::Minutes(1), access,
                       AdminService::For::kAnybody, sites) {}

  IssuedTickets tickets_;
  CoordinatorService coordinator_service_;
  RelayService relay_service_;
  AdminService admin_service_;
  std::unique_ptr<grpc::Service> enrolment_, members_;  // may be null
  std::unique_ptr<GrpcServer> server_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RPC_SERVER_H_
