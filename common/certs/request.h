// Certificate signing requests (PKCS #10, RFC 2986), with which a site obtains
// a certificate without giving its private key to anybody.
#ifndef PARLEY_COMMON_CERTS_REQUEST_H_
#define PARLEY_COMMON_CERTS_REQUEST_H_

#include <cstddef>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/rpc/tls/openssl_ptr.h"

namespace parley {

inline constexpr size_t kMaxCertificateRequestBytes = 64 << 10;

// All that is taken from a request. The extensions that it asks for and the
// rest of its subject are ignored.
struct CertificateRequest {
  // The common name, or empty unless there is exactly one. It may be any bytes.
  std::string name;
  KeyPtr key;  // The public key.
};

// Returns a request in PEM format, with `name` as its common name. Returns
// InvalidArgument if CheckKeyType refuses the key.
absl::StatusOr<std::string> MakeCertificateRequest(const std::string& name,
                                                   EVP_PKEY* private_key);

// Returns InvalidArgument unless `pem` holds a request whose key passes
// CheckKeyType and whose signature proves possession of that key.
absl::StatusOr<CertificateRequest> ParseCertificateRequest(
    absl::string_view pem);

// Returns the KeyFingerprint of a kit or of a PEM certificate, request, private
// key or public key. Returns InvalidArgument for any other text.
absl::StatusOr<std::string> FingerprintIn(absl::string_view text);

}  // namespace parley

#endif  // PARLEY_COMMON_CERTS_REQUEST_H_
