// Verifies certificate chains against --tls-ca and --tls-crl.
#ifndef PARLEY_COMMON_RPC_TLS_TRUST_STORE_H_
#define PARLEY_COMMON_RPC_TLS_TRUST_STORE_H_

#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/base/mutex.h"
#include "common/rpc/tls/openssl_ptr.h"
#include "common/rpc/tls/revocation_lists.h"

namespace parley {

// The end of a TLS connection that presents a certificate.
enum class TlsRole { kClient, kServer };

// The verdict is that of X509_verify_cert, as in `openssl verify
// -crl_check_all`; common/certs/README.md lists the differences. A verdict is
// cached for as long as it cannot change, so rechecks are cheap. Thread-safe.
class TrustStore {
 public:
  // `authorities` is PEM text. Without `lists`, revocation is not checked.
  explicit TrustStore(absl::string_view authorities,
                      RevocationLists lists = {});

  // `chain` is PEM text that starts with the peer's own certificate. If `host`
  // is not empty, the certificate must be for that name or IP address.
  //
  // Returns PermissionDenied if a certificate of the chain is revoked, and
  // Unauthenticated for all other faults, which new files may repair.
  absl::Status Verify(absl::string_view chain, TlsRole role, absl::Time now,
                      const std::string& host = "") const;

  const RevocationLists& lists() const { return lists_; }

 private:
  struct Verdict {
    absl::Status status;
    absl::Time from, until;  // It holds in [from, until).
  };

  Verdict Judge(absl::string_view chain, TlsRole role, absl::Time now,
                const std::string& host) const;
  // Returns PermissionDenied if any list names a certificate of `path`.
  absl::Status CheckEveryList(const std::vector<X509*>& path,
                              const std::vector<CertificatePtr>& shown) const;
  // Warns of authorities in `path` that have no list. Fails if the lists are
  // from none of them and from none of --tls-ca.
  absl::Status CheckMissingLists(const std::vector<X509*>& path) const;

  const std::vector<CertificatePtr> authorities_;
  const RevocationLists lists_;
  // An authority whose issuer is also in --tls-ca is an intermediate and not a
  // trust anchor, so that its own expiry and revocation are checked in full.
  const OpensslPtr<X509_STORE, X509_STORE_free> anchors_;
  std::vector<X509*> intermediates_;

  mutable Mutex mu_;
  mutable std::map<std::string, Verdict> verdicts_ GUARDED_BY(mu_);
  mutable std::set<std::string> warned_issuers_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_TRUST_STORE_H_
