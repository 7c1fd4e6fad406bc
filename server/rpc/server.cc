#include "server/rpc/server.h"

#include <string>
#include <vector>

#include "common/base/status_macros.h"
#include "server/rpc/enrolment_service.h"

namespace parley {

absl::StatusOr<std::unique_ptr<RpcServer>> RpcServer::Start(
    const Options& options, Coordinator* coordinator, RunAdmin* admin,
    Access* access, SiteDirectory* sites, const std::string& authority,
    bool pulses) {
  std::unique_ptr<RpcServer> server(
      new RpcServer(options, coordinator, admin, access, sites, pulses));
  std::vector<grpc::Service*> services = {&server->coordinator_service_,
                                          &server->relay_service_};
  if (admin != nullptr) services.push_back(&server->admin_service_);
  Options audited = options;
  if (!authority.empty()) {
    server->enrolment_ = std::make_unique<EnrolmentService>(authority, access);
    server->members_ = std::make_unique<MembersService>(authority, access);
    audited.enrolment = server->enrolment_.get();
    services.push_back(server->members_.get());
  }
  audited.on_refusal = [access](const std::string& host,
                                const std::string& reason) {
    access->RecordRefusal({.address = host}, "", reason);
  };
  PARLEY_ASSIGN_OR_RETURN(
      server->server_, GrpcServer::Start(audited, services, &server->tickets_));
  return server;
}

}  // namespace parley
