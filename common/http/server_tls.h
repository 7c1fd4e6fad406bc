// The TLS configuration of the HTTPS server.
#ifndef PARLEY_COMMON_HTTP_SERVER_TLS_H_
#define PARLEY_COMMON_HTTP_SERVER_TLS_H_

#include <openssl/ssl.h>

#include <memory>

#include "absl/status/statusor.h"
#include "common/base/mutex.h"
#include "common/rpc/tls/credentials.h"
#include "common/rpc/tls/key_material.h"

namespace parley {

// Reloads renewed certificate files automatically. Thread-safe.
class ServerTls {
 public:
  // Fails like LoadKeys.
  static absl::StatusOr<std::unique_ptr<ServerTls>> Make(const TlsFiles& files);

  // Returns the context for the next connection. A client certificate is
  // optional, but must be valid and signed by `files.ca` if presented.
  std::shared_ptr<SSL_CTX> Context();

  // Returns PermissionDenied unless the client's chain verifies now.
  absl::Status Verify(const PeerCertificate& certificate);

 private:
  explicit ServerTls(const TlsFiles& files) : files_(files) {}

  absl::Status Refresh() REQUIRES(mu_);

  const TlsFiles files_;
  Mutex mu_;
  std::shared_ptr<const KeyMaterial> keys_ GUARDED_BY(mu_);
  std::shared_ptr<SSL_CTX> context_ GUARDED_BY(mu_);  // built from keys_
};

// Returns the client's certificate, named as in credentials.h. Its name and PEM
// text are empty if the client presented none.
PeerCertificate CertificateOf(const SSL* tls);

}  // namespace parley

#endif  // PARLEY_COMMON_HTTP_SERVER_TLS_H_
