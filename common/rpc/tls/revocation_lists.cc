#include "common/rpc/tls/revocation_lists.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace parley {

absl::StatusOr<RevocationLists> RevocationLists::Parse(absl::string_view pem) {
  const BioPtr bio = ReadingBio(pem);
  RevocationLists parsed;
  while (CrlPtr list{
      PEM_read_bio_X509_CRL(bio.get(), nullptr, nullptr, nullptr)}) {
    // OpenSSL sorts the entries at the first lookup. Do that before other
    // threads see the list.
    const OpensslPtr<ASN1_INTEGER, ASN1_INTEGER_free> any(ASN1_INTEGER_new());
    X509_CRL_get0_by_serial(list.get(), nullptr, any.get());
    parsed.lists_.push_back(std::move(list));
  }
  if (!IsEndOfPem()) {
    return absl::InvalidArgumentError(
        absl::StrCat("revocation list ", parsed.lists_.size() + 1,
                     " is damaged or truncated; copy the file again"));
  }
  if (parsed.lists_.empty()) {
    return absl::InvalidArgumentError(
        "no PEM certificate revocation list found (\"BEGIN X509 CRL\")");
  }
  return parsed;
}

int RevocationLists::CountEntries() const {
  int count = 0;
  for (const CrlPtr& list : lists_) {
    count += std::max(0, sk_X509_REVOKED_num(X509_CRL_get_REVOKED(list.get())));
  }
  return count;
}

bool RevocationLists::HasListFrom(const X509_NAME* issuer) const {
  return std::any_of(lists_.begin(), lists_.end(), [&](const CrlPtr& list) {
    return X509_NAME_cmp(X509_CRL_get_issuer(list.get()), issuer) == 0;
  });
}

std::optional<absl::Time> RevocationLists::RevocationDate(
    X509* certificate, const X509* issuer) const {
  for (const CrlPtr& list : lists_) {
    X509_REVOKED* entry = nullptr;
    // The result is 2 for an entry with the reason removeFromCRL.
    if (X509_CRL_get0_by_cert(list.get(), &entry, certificate) == 1 &&
        (issuer == nullptr ||
         X509_CRL_verify(list.get(), X509_get0_pubkey(issuer)) == 1)) {
      return TimeOf(X509_REVOKED_get0_revocationDate(entry));
    }
  }
  return std::nullopt;
}

}  // namespace parley
