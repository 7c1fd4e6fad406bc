// A gRPC server as Parley's programs run one: one port with bounded
// connections, health checks and reflection.
#ifndef PARLEY_COMMON_RPC_GRPC_SERVER_H_
#define PARLEY_COMMON_RPC_GRPC_SERVER_H_

#include <grpcpp/server.h>

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/base/machine.h"
#include "common/rpc/channel.h"
#include "common/rpc/listener.h"
#include "common/rpc/tls/credentials.h"

namespace parley {

// Serves from Start until Shutdown or destruction. Thread-compatible.
class GrpcServer {
 public:
  struct Options {
    std::string address = "127.0.0.1:0";  // port 0: any free one
    Security security = {};
    int lookahead_bytes = kDefaultLookaheadBytes;
    int max_connections = 11000;  // about
    bool owner_only = false;      // nobody else may connect to the Unix socket
    // What gRPC may hold of all connections together: whoever can connect can
    // send messages that never end. Beyond it calls are broken off.
    int64_t memory_bytes = UsableMemory() / 2;
    // Whether its services offer direct connections (DIRECT.md).
    bool direct = DirectByDefault();
    Listener::OnRefusal on_refusal = nullptr;
    // The only service for callers without a certificate (enrolment_tls.h).
    grpc::Service* enrolment = nullptr;
    std::vector<std::string> further_addresses = {};  // Each is HOST:PORT.
    bool keepalive = true;                            // As in DialOptions.
  };

  // The services, and the tickets that they issue, must outlive the server.
  // FailedPrecondition: unencrypted beyond loopback. InvalidArgument:
  // certificate files. Unavailable: cannot listen there, and why.
  static absl::StatusOr<std::unique_ptr<GrpcServer>> Start(
      const Options& options, const std::vector<grpc::Service*>& services,
      IssuedTickets* tickets = nullptr);
  ~GrpcServer();

  int port() const { return listener_->port(); }  // 0 at a Unix socket
  int room() const { return listener_->room(); }  // for connections, about

  // Stops listening, gives open calls `grace` to end, cancels those that did
  // not, and returns when none is left.
  void Shutdown(absl::Duration grace);

 private:
  GrpcServer() = default;
  absl::StatusOr<std::unique_ptr<Listener::Acceptor>> StartEnrolment(
      const Options& options);

  std::shared_ptr<grpc::ServerCredentials> credentials_;  // of server_
  std::unique_ptr<grpc::Server> server_;
  std::shared_ptr<grpc::ServerCredentials> enrolment_credentials_;
  std::unique_ptr<grpc::Server> enrolment_;  // may be null
  std::unique_ptr<Listener> listener_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_GRPC_SERVER_H_
