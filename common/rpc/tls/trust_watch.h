// Re-verifies the peer of an open call, since its certificates may expire or be
// revoked after the handshake.
#ifndef PARLEY_COMMON_RPC_TLS_TRUST_WATCH_H_
#define PARLEY_COMMON_RPC_TLS_TRUST_WATCH_H_

#include <grpcpp/security/auth_context.h>

#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "common/rpc/tls/credentials.h"
#include "common/rpc/tls/trust_store.h"

namespace parley {

// Returns the peer's certificate and those it sent with it, as PEM text. The
// result is empty if `peer` is null or has no certificate.
std::string ChainOf(const grpc::AuthContext* peer);

// Verifies the peer once a second from Start until destruction, whether or not
// messages arrive.
class TrustWatch {
 public:
  using OnFailure = std::function<void(const absl::Status& why)>;

  // Verifies `peer` now, with the errors of TrustStore::Verify. `on_failure` is
  // called at most once, on a gRPC thread, if a later check fails. That call
  // may overlap the watch's destruction, so it must own what it uses. Returns
  // null if `files` has no authority, as there is nothing to verify.
  static absl::StatusOr<std::unique_ptr<TrustWatch>> Start(
      const TlsFiles& files, const grpc::AuthContext* peer, TlsRole role,
      OnFailure on_failure);
  ~TrustWatch();

 private:
  class Checker;
  explicit TrustWatch(std::shared_ptr<Checker> checker);

  const std::shared_ptr<Checker> checker_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_TRUST_WATCH_H_
