#include "common/rpc/tls/revocation_lists.h"

#include <openssl/x509v3.h>

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/rpc/tls/certificate_name.h"
#include "common/rpc/tls/public_key.h"
#include "common/rpc/tls/renewal_time.h"

namespace parley {

namespace {

constexpr char kNameSerialPrefix[] = "4E414D45";  // "NAME" in ASCII.
constexpr size_t kNameSerialDigits = 40;  // The most that RFC 5280 allows.

// Returns the Unix epoch if the list has no such entry.
absl::Time DateOfEntry(X509_CRL* list, const std::string& serial) {
  X509_REVOKED* entry = nullptr;
  return X509_CRL_get0_by_serial(list, &entry, ParseSerial(serial).get()) == 0
             ? absl::UnixEpoch()
             : TimeOf(X509_REVOKED_get0_revocationDate(entry));
}

}  // namespace

std::string SerialOf(const ASN1_INTEGER* serial) {
  const OpensslPtr<BIGNUM, BN_free> number(ASN1_INTEGER_to_BN(serial, nullptr));
  char* const text = BN_bn2hex(number.get());
  std::string copy = text == nullptr ? "" : text;
  OPENSSL_free(text);
  return copy;
}

OpensslPtr<ASN1_INTEGER, ASN1_INTEGER_free> ParseSerial(
    const std::string& text) {
  BIGNUM* parsed = nullptr;
  PARLEY_CHECK(BN_hex2bn(&parsed, text.c_str()) > 0);
  const OpensslPtr<BIGNUM, BN_free> number(parsed);
  return OpensslPtr<ASN1_INTEGER, ASN1_INTEGER_free>(
      BN_to_ASN1_INTEGER(number.get(), nullptr));
}

std::string SerialOfName(absl::string_view name) {
  return absl::AsciiStrToUpper(kNameSerialPrefix + Sha256Hex(name))
      .substr(0, kNameSerialDigits);
}

bool IsSerialOfName(const std::string& serial) {
  return serial.size() == kNameSerialDigits &&
         serial.starts_with(kNameSerialPrefix);
}

Revocations RevocationsIn(X509_CRL* list) {
  Revocations found;
  STACK_OF(X509_REVOKED)* const entries = X509_CRL_get_REVOKED(list);
  for (int i = 0; i < sk_X509_REVOKED_num(entries); ++i) {
    const X509_REVOKED* const entry = sk_X509_REVOKED_value(entries, i);
    found[SerialOf(X509_REVOKED_get0_serialNumber(entry))] =
        TimeOf(X509_REVOKED_get0_revocationDate(entry));
  }
  return found;
}

absl::StatusOr<RevocationLists> RevocationLists::Parse(absl::string_view pem) {
  const BioPtr bio = ReadingBio(pem);
  RevocationLists parsed;
  while (CrlPtr list{
      PEM_read_bio_X509_CRL(bio.get(), nullptr, NoPassphrase, nullptr)}) {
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

RevocationLists RevocationLists::Share() const {
  RevocationLists shared;
  for (const CrlPtr& list : lists_) {
    X509_CRL_up_ref(list.get());
    shared.lists_.emplace_back(list.get());
  }
  return shared;
}

int RevocationLists::CountEntries() const {
  int count = 0;
  for (const CrlPtr& list : lists_) {
    for (const auto& [serial, date] : RevocationsIn(list.get())) {
      if (!IsSerialOfName(serial)) ++count;
    }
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

std::optional<absl::Time> RevocationLists::RevocationDateByName(
    X509* certificate, const X509* issuer) const {
  if (X509_check_ca(certificate) == 1) return std::nullopt;
  const absl::Time date = LatestRevocationOf(
      NameInCertificate(certificate),
      (X509_get_extended_key_usage(certificate) & XKU_SSL_CLIENT) != 0, issuer);

  absl::Time issued = TimeOf(X509_get0_notBefore(certificate));
  if (ASN1_STRING_length(X509_get0_serialNumber(certificate)) ==
      kOwnSerialBytes)
    issued += kBackdate;
  if (date == absl::UnixEpoch() || issued > date) return std::nullopt;
  return date;
}

absl::Time RevocationLists::LatestRevocationOf(const std::string& name,
                                               bool is_member,
                                               const X509* issuer) const {
  std::vector<std::string> serials = {SerialOfName(name)};
  for (size_t i = 0; is_member && i < name.size(); ++i) {
    if (name[i] == '-') {
      serials.push_back(SerialOfName(name.substr(0, i) + "-*"));
    }
  }
  absl::Time latest = absl::UnixEpoch();
  for (const CrlPtr& list : lists_) {
    for (const std::string& serial : serials) {
      const absl::Time date = DateOfEntry(list.get(), serial);
      if (date > latest &&
          (issuer == nullptr ||
           X509_CRL_verify(list.get(), X509_get0_pubkey(issuer)) == 1)) {
        latest = date;
      }
    }
  }
  return latest;
}

Revocations RevocationLists::Missing(X509_CRL* other) const {
  const X509_NAME* const issuer = X509_CRL_get_issuer(other);
  if (!HasListFrom(issuer)) return {};
  Revocations missing = RevocationsIn(other);
  for (const CrlPtr& list : lists_) {
    if (X509_NAME_cmp(X509_CRL_get_issuer(list.get()), issuer) != 0) continue;
    std::erase_if(missing, [&list](const auto& entry) {
      const absl::Time own = DateOfEntry(list.get(), entry.first);
      return IsSerialOfName(entry.first) ? own >= entry.second
                                         : own != absl::UnixEpoch();
    });
  }
  return missing;
}

}  // namespace parley
