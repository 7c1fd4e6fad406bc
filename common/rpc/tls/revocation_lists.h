// The certificate revocation lists (RFC 5280) of a --tls-crl file.
#ifndef PARLEY_COMMON_RPC_TLS_REVOCATION_LISTS_H_
#define PARLEY_COMMON_RPC_TLS_REVOCATION_LISTS_H_

#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/rpc/tls/openssl_ptr.h"

namespace parley {

// Immutable once parsed, and thread-safe.
class RevocationLists {
 public:
  RevocationLists() = default;

  // Returns InvalidArgument if `pem` has no list, or a damaged one.
  static absl::StatusOr<RevocationLists> Parse(absl::string_view pem);

  const std::vector<CrlPtr>& all() const { return lists_; }
  int CountEntries() const;
  bool HasListFrom(const X509_NAME* issuer) const;

  // Returns the revocation date if any list that `issuer` signed names the
  // certificate. If `issuer` is null, signatures are not checked.
  std::optional<absl::Time> RevocationDate(X509* certificate,
                                           const X509* issuer) const;

 private:
  std::vector<CrlPtr> lists_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_REVOCATION_LISTS_H_
