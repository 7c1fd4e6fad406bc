// Identifies the caller of an RPC.
#ifndef PARLEY_SERVER_RPC_CALLER_H_
#define PARLEY_SERVER_RPC_CALLER_H_

#include <grpcpp/server_context.h>

#include <utility>

#include "server/access/access.h"

namespace parley {

Caller CallerOf(const grpc::ServerContextBase& context);

// Returns Caller::version for a call outside a session. A session states its
// version in Register, and certificates are renewed for any version.
absl::Status VersionOfCaller(const grpc::ServerContextBase& context);

// Authorizes one caller's downloads and uploads, and records their refusals.
class TransferGate {
 public:
  TransferGate(Access* access, Caller caller)
      : access_(access), caller_(std::move(caller)) {}

  absl::Status Check() const {
    return access_->Decide(caller_, Action::kTakePart);
  }
  // Takes the outcome of every transfer, and records it if it is a refusal.
  // Returns the status to send to the caller.
  absl::Status Conclude(const absl::Status& outcome) const;

 private:
  Access* const access_;
  const Caller caller_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RPC_CALLER_H_
