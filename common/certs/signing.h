// Creates RFC 5280 keys, certificates and revocation lists that pass OpenSSL's
// strict checks.
#ifndef PARLEY_COMMON_CERTS_SIGNING_H_
#define PARLEY_COMMON_CERTS_SIGNING_H_

#include <openssl/x509.h>

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/certs/subject.h"
#include "common/rpc/tls/openssl_ptr.h"
#include "common/rpc/tls/renewal_time.h"
#include "common/rpc/tls/revocation_lists.h"

namespace parley {

// An issuer's certificate and private key.
struct Signer {
  CertificatePtr certificate;
  KeyPtr key;
};

struct Period {
  absl::Time begin, end;
};

// The functions below return Internal, with OpenSSL's message, if it fails.

absl::StatusOr<KeyPtr> MakeKey();

// Creates a self-signed root authority. `name` need not be unique.
absl::StatusOr<Signer> MakeAuthority(const std::string& name,
                                     const Period& period);

// Cross-signs the authority `other`. A verifier that trusts only `by` accepts
// what `other` signs if the result is in the chain.
absl::StatusOr<CertificatePtr> CrossSign(const Signer& by, X509* other,
                                         const Period& period);

// `key` may be a public key. `subject` must have passed CheckSubject.
absl::StatusOr<CertificatePtr> Issue(const Signer& by, const Subject& subject,
                                     EVP_PKEY* key, const Period& period);

// Lists the entries of `earlier`, which may be null, updated by `revoked`.
absl::StatusOr<CrlPtr> MakeRevocationList(const Signer& by, X509_CRL* earlier,
                                          const Revocations& revoked,
                                          absl::Time now);

// Returns a certificate's subject. The role may be empty unless Issue created
// the certificate, and the name is empty if it has no such subject.
Subject SubjectOf(X509* certificate);

Period PeriodOf(const X509* certificate);
bool IsIssuer(const X509* authority, const X509_NAME* issuer);

// PEM texts.
std::string ToPem(X509* certificate);
std::string ToPem(X509_CRL* list);
std::string ToPem(EVP_PKEY* private_key);

}  // namespace parley

#endif  // PARLEY_COMMON_CERTS_SIGNING_H_
