// Reads the names in a certificate.
#ifndef PARLEY_COMMON_RPC_TLS_CERTIFICATE_NAME_H_
#define PARLEY_COMMON_RPC_TLS_CERTIFICATE_NAME_H_

#include <openssl/x509.h>

#include <string>
#include <vector>

#include "common/rpc/tls/openssl_ptr.h"

namespace parley {

// As ParseCertificates, but the result must not be changed. Several layers look
// at the chain of a new caller, and OpenSSL 3.0 needs 0.3 ms per certificate,
// so this remembers the latest chain. Thread-safe.
std::vector<CertificatePtr> ParsePeerChain(absl::string_view pem);

// Returns the alternative names that are text or IP addresses, in order.
std::vector<std::string> AlternativeNamesIn(const X509* certificate);

// Returns the first alternative name, or else the common name. Without either,
// returns an invalid name, so that it is not mistaken for no certificate.
std::string NameInCertificate(const X509* certificate);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_CERTIFICATE_NAME_H_
