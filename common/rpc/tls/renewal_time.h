// When certificates begin, and when they are renewed automatically.
#ifndef PARLEY_COMMON_RPC_TLS_RENEWAL_TIME_H_
#define PARLEY_COMMON_RPC_TLS_RENEWAL_TIME_H_

#include <vector>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/rpc/tls/openssl_ptr.h"

namespace parley {

// New certificates are backdated, for machines whose clocks are behind.
inline constexpr absl::Duration kBackdate = absl::Minutes(5);
// The length of a serial number tells them from other programs' certificates.
inline constexpr int kOwnSerialBytes = 15;

// Returns whether the certificate has passed half of its lifetime, which is
// earlier than any warning of its expiry.
inline bool IsRenewalDue(const X509* certificate, absl::Time now) {
  const absl::Time issued =
      TimeOf(X509_get0_notBefore(certificate)) + kBackdate;
  return now - issued > TimeOf(X509_get0_notAfter(certificate)) - now;
}
inline bool IsRenewalDue(absl::string_view pem, absl::Time now) {
  const std::vector<CertificatePtr> chain = ParseCertificates(pem);
  return !chain.empty() && IsRenewalDue(chain[0].get(), now);
}

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_RENEWAL_TIME_H_
