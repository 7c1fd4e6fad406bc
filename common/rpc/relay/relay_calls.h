// Both ends of Relay.Attach over gRPC. See RELAY.md.
#ifndef PARLEY_COMMON_RPC_RELAY_RELAY_CALLS_H_
#define PARLEY_COMMON_RPC_RELAY_RELAY_CALLS_H_

#include <grpcpp/channel.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/base/mutex.h"
#include "common/rpc/channel.h"
#include "common/rpc/direct/issued_tickets.h"
#include "common/rpc/live_calls.h"
#include "common/wire/relay_port.h"
#include "parley/v1/relay.grpc.pb.h"

namespace parley {

// Returns InvalidArgument if the frame is malformed, or has too many parts or
// an oversized one.
absl::StatusOr<v1::RelayFrame> ParseRelayFrame(absl::string_view bytes);

// Starts a call, which counts in `calls` until it has ended and the port is
// released. Keep some channel until then, since gRPC's threads must not destroy
// the last one.
std::shared_ptr<RelayPort> CallRelay(std::shared_ptr<grpc::Channel> channel,
                                     const std::string& address,
                                     const DialOptions& options,
                                     RelayHandler handler, LiveCalls* calls);

// Must outlive its server. The destructor waits until all ports are released.
// Thread-safe.
class RelayService final
    : public v1::Relay::WithRawCallbackMethod_Attach<v1::Relay::Service> {
 public:
  using MakeHandler =
      std::function<RelayHandler(const grpc::ServerContextBase&)>;

  RelayService(MakeHandler make_handler, IssuedTickets* tickets)
      : make_handler_(std::move(make_handler)), tickets_(tickets) {}

  grpc::ServerBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>* Attach(
      grpc::CallbackServerContext* context) override;

  // The server's shutdown would otherwise wait for the calls.
  void CloseAll();

 private:
  const MakeHandler make_handler_;
  IssuedTickets* const tickets_;
  Mutex mu_;
  std::vector<std::weak_ptr<RelayPort>> ports_ GUARDED_BY(mu_);
  LiveCalls calls_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_RELAY_RELAY_CALLS_H_
