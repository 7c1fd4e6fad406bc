// How the two ends of a connection prove themselves: TLS, mutual TLS, or
// nothing where that is allowed.
#ifndef PARLEY_COMMON_RPC_TLS_CREDENTIALS_H_
#define PARLEY_COMMON_RPC_TLS_CREDENTIALS_H_

#include <grpcpp/security/credentials.h>
#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server_context.h>

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace parley {

// PEM files, as --tls-ca, --tls-cert and --tls-key name them.
struct TlsFiles {
  std::string ca;        // certificates that the peer's must descend from
  std::string cert;      // one's own, with those between it and the authority
  std::string key;       // of `cert`, without a passphrase
  std::string crl = {};  // certificates that are not to be trusted any more
  std::string kit = {};  // of a client, in place of the first three (kit.h)

  // Goes without TLS.
  bool empty() const {
    return ca.empty() && cert.empty() && key.empty() && kit.empty();
  }
};

struct Security {
  TlsFiles tls;
  bool allow_insecure = false;  // no TLS beyond loopback either
};

// For a server at `address`: needs cert and key; with `ca` only clients that
// have a certificate from it get in. Without files: unencrypted.
// FailedPrecondition: unencrypted is not allowed there. InvalidArgument: a file
// that is missing, unreadable, no PEM, or a key of another certificate; says
// which and what to do. Unavailable: one that is not valid now.
// It takes up renewed files by itself, and has to outlive the server.
absl::StatusOr<std::shared_ptr<grpc::ServerCredentials>> MakeServerCredentials(
    absl::string_view address, const Security& security);

// For dialling `address`: needs ca; cert and key where the server wants to know
// its clients. The server has to prove `expected_name`; empty: the address's
// host. With the files as they are now. Errors as above.
absl::StatusOr<std::shared_ptr<grpc::ChannelCredentials>>
MakeChannelCredentials(absl::string_view address, const Security& security,
                       const std::string& expected_name = "");

// The verified certificate of a call's other end.
struct PeerCertificate {
  std::string name;  // NameInCertificate; empty: there is no certificate
  // Itself and those that were shown with it.
  std::string pem;
  absl::Time end = absl::InfiniteFuture();  // it is valid until then
};
PeerCertificate CertificateOf(const grpc::ServerContextBase& context);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_CREDENTIALS_H_
