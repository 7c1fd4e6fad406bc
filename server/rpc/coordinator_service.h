// The Coordinator service of the protocol, on a Coordinator.
#ifndef PARLEY_SERVER_RPC_COORDINATOR_SERVICE_H_
#define PARLEY_SERVER_RPC_COORDINATOR_SERVICE_H_

#include "common/rpc/live_calls.h"
#include "parley/v1/coordinator.grpc.pb.h"
#include "server/access/access.h"
#include "server/rpc/bulk_reactors.h"
#include "server/rpc/caller.h"
#include "server/rpc/probe_reactors.h"
#include "server/rpc/session_reactor.h"
#include "server/run/coordinator.h"

namespace parley {

// Translates and delegates. Methods that carry numbers are raw: their messages
// are handled as gRPC's buffers. Must outlive the server that it is registered
// with; the destructor waits for what is left of its calls.
class CoordinatorService final
    : public v1::Coordinator::WithRawCallbackMethod_Session<
          v1::Coordinator::WithRawCallbackMethod_Download<
              v1::Coordinator::WithRawCallbackMethod_Upload<
                  v1::Coordinator::Service>>> {
 public:
  CoordinatorService(Coordinator* coordinator, Access* access,
                     IssuedTickets* tickets, SiteDirectory* sites, bool pulses)
      : coordinator_(coordinator),
        access_(access),
        tickets_(tickets),
        sites_(sites),
        pulses_(pulses) {}

  grpc::ServerBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>* Session(
      grpc::CallbackServerContext* context) override {
    if (IsProbe(*context)) return AnswerSessionProbe(context, access_);
    return SessionReactor::Open(context, coordinator_, access_, tickets_,
                                &calls_, sites_, pulses_);
  }
  grpc::ServerWriteReactor<grpc::ByteBuffer>* Download(
      grpc::CallbackServerContext* context,
      const grpc::ByteBuffer* request) override {
    if (IsProbe(*context)) return AnswerDownloadProbe(context, access_);
    return DownloadReactor::Open(context,
                                 TransferGate(access_, CallerOf(*context)),
                                 coordinator_, &calls_, *request);
  }
  grpc::ServerReadReactor<grpc::ByteBuffer>* Upload(
      grpc::CallbackServerContext* context,
      grpc::ByteBuffer* response) override {
    if (IsProbe(*context)) return AnswerUploadProbe(context, access_, response);
    return UploadReactor::Open(TransferGate(access_, CallerOf(*context)),
                               coordinator_, &calls_, response);
  }

 private:
  Coordinator* const coordinator_;
  Access* const access_;
  IssuedTickets* const tickets_;
  SiteDirectory* const sites_;  // May be null.
  const bool pulses_;
  LiveCalls calls_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RPC_COORDINATOR_SERVICE_H_
