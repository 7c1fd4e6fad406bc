// The certificate revocation lists (RFC 5280) of a --tls-crl file.
#ifndef PARLEY_COMMON_RPC_TLS_REVOCATION_LISTS_H_
#define PARLEY_COMMON_RPC_TLS_REVOCATION_LISTS_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/rpc/tls/openssl_ptr.h"

namespace parley {

// Formats like `openssl x509 -serial`. Parley's own serials sort by time.
std::string SerialOf(const ASN1_INTEGER* serial);
OpensslPtr<ASN1_INTEGER, ASN1_INTEGER_free> ParseSerial(
    const std::string& text);

// An entry with this serial number revokes all certificates that `name` had at
// the entry's date, whether or not the authority has a record of them. The name
// "PREFIX-*" stands for all members' names that begin with "PREFIX-".
std::string SerialOfName(absl::string_view name);
bool IsSerialOfName(const std::string& serial);

// Revocation dates, by serial number.
using Revocations = std::map<std::string, absl::Time>;
Revocations RevocationsIn(X509_CRL* list);

// Immutable once parsed, and thread-safe.
class RevocationLists {
 public:
  RevocationLists() = default;
  // The result shares the parsed lists.
  RevocationLists Share() const;

  // Returns InvalidArgument if `pem` has no list, or a damaged one.
  static absl::StatusOr<RevocationLists> Parse(absl::string_view pem);

  const std::vector<CrlPtr>& all() const { return lists_; }
  int CountEntries() const;  // Without those for names.
  bool HasListFrom(const X509_NAME* issuer) const;

  // Returns the revocation date if any list that `issuer` signed names the
  // certificate. If `issuer` is null, signatures are not checked.
  std::optional<absl::Time> RevocationDate(X509* certificate,
                                           const X509* issuer) const;

  // The same for the entries for the certificate's name.
  std::optional<absl::Time> RevocationDateByName(X509* certificate,
                                                 const X509* issuer) const;
  // Returns the date of the latest entry for `name`, or the Unix epoch.
  // Prefixes count only for a member.
  absl::Time LatestRevocationOf(const std::string& name, bool is_member = true,
                                const X509* issuer = nullptr) const;

  // Returns the entries of `other` that these lists lack, or nothing if none of
  // them has its issuer.
  Revocations Missing(X509_CRL* other) const;

 private:
  std::vector<CrlPtr> lists_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_REVOCATION_LISTS_H_
