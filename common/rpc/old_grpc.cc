#include "common/rpc/old_grpc.h"

#include <grpcpp/grpcpp.h>

#include "common/base/log.h"
#include "common/rpc/address.h"

namespace parley {

void WarnOfOldGrpc(absl::string_view address) {
  if (IsLoopback(address) || !grpc::Version().starts_with("1.51.")) return;
  LogWarning("this build has gRPC ", grpc::Version(),
             ", with which anyone who reaches the port can exhaust its memory; "
             "use Parley's portable package, as in docs/packages.md");
}

}  // namespace parley
