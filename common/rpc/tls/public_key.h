// Identifies and checks the public keys of certificates.
#ifndef PARLEY_COMMON_RPC_TLS_PUBLIC_KEY_H_
#define PARLEY_COMMON_RPC_TLS_PUBLIC_KEY_H_

#include <openssl/types.h>

#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace parley {

// Returns "sha256:" and the SHA-256 of the key's DER SubjectPublicKeyInfo in
// lower-case hexadecimal, as `openssl pkey -pubout -outform der | sha256sum`
// prints it. The result is empty if `key` is null or cannot be encoded.
std::string KeyFingerprint(const EVP_PKEY* key);

// Returns InvalidArgument unless `key` is an ECDSA key on P-256, P-384 or
// P-521, an RSA key of 2048 to 8192 bits, or an Ed25519 key. It may be null.
absl::Status CheckKeyType(const EVP_PKEY* key);

// Returns a warning if the Python package cannot connect with or to a
// certificate for `key`, and otherwise an empty string.
std::string KeyTypeWarning(const EVP_PKEY* key);

// The KeyFingerprint of its key, without encoding that again.
std::string FingerprintOfCertificate(const X509* certificate);

std::string Sha256Hex(absl::string_view text);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_PUBLIC_KEY_H_
