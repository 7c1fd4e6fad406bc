// TLS of a server, by its certificate files as they are at the moment.
#ifndef PARLEY_SERVER_HTTP_SERVER_TLS_H_
#define PARLEY_SERVER_HTTP_SERVER_TLS_H_

#include <openssl/ssl.h>

#include <memory>

#include "absl/status/statusor.h"
#include "common/base/mutex.h"
#include "common/rpc/credentials.h"
#include "common/rpc/key_material.h"

namespace parley {

// Takes renewed files up by itself, as LoadKeys has them. Thread-safe.
class ServerTls {
 public:
  // Errors are those of LoadKeys.
  static absl::StatusOr<std::unique_ptr<ServerTls>> Make(const TlsFiles& files);

  // For the next connection. Clients may show a certificate, which then is one
  // of `files.ca` that is valid.
  std::shared_ptr<SSL_CTX> Context();

  // Returns PermissionDenied unless the client's chain verifies now.
  absl::Status Verify(const PeerCertificate& certificate);

 private:
  explicit ServerTls(const TlsFiles& files) : files_(files) {}

  absl::Status Refresh() REQUIRES(mu_);

  const TlsFiles files_;
  Mutex mu_;
  std::shared_ptr<const KeyMaterial> keys_ GUARDED_BY(mu_);
  std::shared_ptr<SSL_CTX> context_ GUARDED_BY(mu_);  // made of keys_
};

// The certificate that the client has shown, named as in credentials.h. Without
// a name and a text: none.
PeerCertificate CertificateOf(const SSL* tls);

}  // namespace parley

#endif  // PARLEY_SERVER_HTTP_SERVER_TLS_H_
