// Whom a call comes from.
#ifndef PARLEY_SERVER_RPC_CALLER_H_
#define PARLEY_SERVER_RPC_CALLER_H_

#include <grpcpp/server_context.h>

#include "server/access/access.h"

namespace parley {

Caller CallerOf(const grpc::ServerContextBase& context);

// Whether the caller may download or upload, as Access::Check.
absl::Status MayTransfer(Access& access, Caller caller);

}  // namespace parley

#endif  // PARLEY_SERVER_RPC_CALLER_H_
