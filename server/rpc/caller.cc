#include "server/rpc/caller.h"

#include <string>
#include <utility>

#include "common/rpc/address.h"
#include "common/rpc/credentials.h"

namespace parley {

Caller CallerOf(const grpc::ServerContextBase& context) {
  PeerCertificate certificate = CertificateOf(context);
  return {.name = std::move(certificate.name),
          .certificate = std::move(certificate.pem),
          .address = AddressOfPeer(context.peer()),
          .certificate_end = certificate.end};
}

absl::Status MayTransfer(Access& access, Caller caller) {
  // Its session is interrupted where the certificate has ended, and proves the
  // transfer by a token.
  caller.certificate_end = absl::InfiniteFuture();
  return access.Check(caller, Action::kTakePart);
}

}  // namespace parley
