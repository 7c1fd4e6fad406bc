#ifndef PARLEY_COMMON_RPC_OLD_GRPC_H_
#define PARLEY_COMMON_RPC_OLD_GRPC_H_

#include "absl/strings/string_view.h"

namespace parley {

// Warns if a server at `address` exposes the known faults of Debian's gRPC to
// other machines.
void WarnOfOldGrpc(absl::string_view address);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_OLD_GRPC_H_
