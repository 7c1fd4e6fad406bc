#include "common/certs/signing.h"

#include <arpa/inet.h>
#include <openssl/bn.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <array>
#include <cstdint>
#include <initializer_list>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

using NamePtr = OpensslPtr<X509_NAME, X509_NAME_free>;
using NumberPtr = OpensslPtr<BIGNUM, BN_free>;
using IntegerPtr = OpensslPtr<ASN1_INTEGER, ASN1_INTEGER_free>;
using TimePtr = OpensslPtr<ASN1_TIME, ASN1_TIME_free>;
using ExtensionPtr = OpensslPtr<X509_EXTENSION, X509_EXTENSION_free>;
using RevokedPtr = OpensslPtr<X509_REVOKED, X509_REVOKED_free>;
using NamesPtr = OpensslPtr<GENERAL_NAMES, GENERAL_NAMES_free>;

absl::Status OpensslError(absl::string_view what) {
  char text[256] = "";
  ERR_error_string_n(ERR_get_error(), text, sizeof(text));
  ERR_clear_error();
  return absl::InternalError(absl::StrCat("cannot create ", what, ": ", text));
}

// Returns a timestamp followed by random bytes, so that serial numbers order
// the certificates of a name and cannot be predicted.
IntegerPtr NewNumber() {
  std::array<unsigned char, 16> bytes;
  const auto now = static_cast<uint64_t>(absl::ToUnixMicros(absl::Now()));
  for (int i = 0; i < 8; ++i) bytes[i] = now >> (56 - 8 * i) & 0xff;
  if (RAND_bytes(bytes.data() + 8, 8) != 1) return nullptr;
  const NumberPtr number(BN_bin2bn(&bytes[bytes.size() - kOwnSerialBytes],
                                   kOwnSerialBytes, nullptr));
  return IntegerPtr(BN_to_ASN1_INTEGER(number.get(), nullptr));
}

bool Add(X509_NAME* name, const char* field, const std::string& value) {
  return X509_NAME_add_entry_by_txt(
             name, field, MBSTRING_UTF8,
             reinterpret_cast<const unsigned char*>(value.data()),
             static_cast<int>(value.size()), -1, 0) == 1;
}

// An extension in OpenSSL's configuration syntax.
struct Extension {
  int nid;
  std::string value;
};

ExtensionPtr Make(X509V3_CTX* context, const Extension& extension) {
  return ExtensionPtr(X509V3_EXT_conf_nid(nullptr, context, extension.nid,
                                          extension.value.c_str()));
}

// Signs with `signing`. The certificate is self-signed if `by` is null.
absl::StatusOr<CertificatePtr> Sign(
    X509* by, EVP_PKEY* signing, const X509_NAME* subject, EVP_PKEY* key,
    const Period& period, std::initializer_list<Extension> extensions) {
  CertificatePtr made(X509_new());
  X509* const issuer = by != nullptr ? by : made.get();
  const IntegerPtr serial = NewNumber();
  bool good =
      serial != nullptr && X509_set_version(made.get(), X509_VERSION_3) == 1 &&
      X509_set_serialNumber(made.get(), serial.get()) == 1 &&
      X509_set_subject_name(made.get(), subject) == 1 &&
      X509_set_issuer_name(made.get(), X509_get_subject_name(issuer)) == 1 &&
      X509_set_pubkey(made.get(), key) == 1 &&
      ASN1_TIME_set(X509_getm_notBefore(made.get()),
                    absl::ToTimeT(period.begin)) != nullptr &&
      ASN1_TIME_set(X509_getm_notAfter(made.get()),
                    absl::ToTimeT(period.end)) != nullptr;
  X509V3_CTX context = {};
  X509V3_set_ctx(&context, issuer, made.get(), nullptr, nullptr, 0);
  for (const Extension& extension : extensions) {
    const ExtensionPtr one = Make(&context, extension);
    good = good && one != nullptr && X509_add_ext(made.get(), one.get(), -1);
  }
  if (!good || X509_sign(made.get(), signing, EVP_sha256()) == 0) {
    return OpensslError("a certificate");
  }
  return made;
}

absl::StatusOr<CertificatePtr> SignAuthority(X509* by, EVP_PKEY* signing,
                                             const X509_NAME* subject,
                                             EVP_PKEY* key,
                                             const Period& period) {
  return Sign(by, signing, subject, key, period,
              {{NID_basic_constraints, "critical,CA:TRUE"},
               {NID_key_usage, "critical,keyCertSign,cRLSign"},
               {NID_subject_key_identifier, "hash"},
               // By default, OpenSSL omits this from a self-signed root.
               {NID_authority_key_identifier, "keyid:always"}});
}

// Returns the field's first value, or an empty string if it has none.
std::string FieldOf(const X509_NAME* name, int nid) {
  const int at = X509_NAME_get_index_by_NID(name, nid, -1);
  return at < 0
             ? ""
             : TextOf(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, at)));
}

template <typename Write, typename... Args>
std::string WritePem(Write write, Args... args) {
  const BioPtr bio(BIO_new(BIO_s_mem()));
  write(bio.get(), args...);
  return ContentsOf(bio);
}

}  // namespace

absl::StatusOr<KeyPtr> MakeKey() {
  // ECDSA P-256 is as strong as RSA-3072, and about 100 times as fast to
  // generate keys and sign handshakes. TLS 1.2 peers support it.
  KeyPtr key(EVP_EC_gen("P-256"));
  if (key == nullptr) return OpensslError("a key");
  return key;
}

absl::StatusOr<Signer> MakeAuthority(const std::string& name,
                                     const Period& period) {
  PARLEY_ASSIGN_OR_RETURN(KeyPtr key, MakeKey());
  // A unique name saves verifiers from trying both the old and the new
  // authority of a folder.
  std::array<unsigned char, 4> random;
  const NamePtr subject(X509_NAME_new());
  if (RAND_bytes(random.data(), random.size()) != 1 ||
      !Add(subject.get(), "CN", name) ||
      !Add(subject.get(), "dnQualifier",
           absl::BytesToHexString({reinterpret_cast<const char*>(random.data()),
                                   random.size()}))) {
    return OpensslError("a certificate authority");
  }
  PARLEY_ASSIGN_OR_RETURN(
      CertificatePtr certificate,
      SignAuthority(nullptr, key.get(), subject.get(), key.get(), period));
  return Signer{std::move(certificate), std::move(key)};
}

absl::StatusOr<CertificatePtr> CrossSign(const Signer& by, X509* other,
                                         const Period& period) {
  return SignAuthority(by.certificate.get(), by.key.get(),
                       X509_get_subject_name(other), X509_get0_pubkey(other),
                       period);
}

absl::StatusOr<CertificatePtr> Issue(const Signer& by, const Subject& subject,
                                     EVP_PKEY* key, const Period& period) {
  const NamePtr name(X509_NAME_new());
  if (!Add(name.get(), "OU", subject.role) ||
      // A common name is limited to 64 characters, but a client's name may have
      // 128. The alternative names always include it.
      (subject.name.size() <= 64 && !Add(name.get(), "CN", subject.name))) {
    return OpensslError("a certificate's subject name");
  }
  return Sign(by.certificate.get(), by.key.get(), name.get(), key, period,
              {{NID_basic_constraints, "critical,CA:FALSE"},
               {NID_key_usage, "critical,digitalSignature"},
               {NID_ext_key_usage, ExtendedKeyUsageOf(subject.role)},
               {NID_subject_alt_name, AlternativeNamesOf(subject)},
               {NID_subject_key_identifier, "hash"},
               {NID_authority_key_identifier, "keyid"}});
}

absl::StatusOr<CrlPtr> MakeRevocationList(const Signer& by, X509_CRL* earlier,
                                          const Revocations& revoked,
                                          absl::Time now) {
  CrlPtr list(X509_CRL_new());

  const TimePtr begin(ASN1_TIME_set(nullptr, absl::ToTimeT(now - kBackdate)));
  const IntegerPtr number = NewNumber();
  bool good =
      begin != nullptr && number != nullptr &&
      X509_CRL_set_version(list.get(), X509_CRL_VERSION_2) == 1 &&
      X509_CRL_set_issuer_name(
          list.get(), X509_get_subject_name(by.certificate.get())) == 1 &&
      X509_CRL_set1_lastUpdate(list.get(), begin.get()) == 1 &&
      // The list changes only on revocation, so it expires with its authority.
      X509_CRL_set1_nextUpdate(list.get(),
                               X509_get0_notAfter(by.certificate.get())) == 1;
  const auto add = [&](RevokedPtr entry) {
    good = good && entry != nullptr &&
           X509_CRL_add0_revoked(list.get(), entry.get()) == 1;
    if (good) (void)entry.release();  // The list now owns it.
  };
  STACK_OF(X509_REVOKED)* const entries =
      earlier == nullptr ? nullptr : X509_CRL_get_REVOKED(earlier);
  for (int i = 0; i < sk_X509_REVOKED_num(entries); ++i) {
    const X509_REVOKED* const entry = sk_X509_REVOKED_value(entries, i);
    if (!revoked.contains(SerialOf(X509_REVOKED_get0_serialNumber(entry)))) {
      add(RevokedPtr(X509_REVOKED_dup(entry)));
    }
  }
  for (const auto& [serial, time] : revoked) {
    const TimePtr date(ASN1_TIME_set(nullptr, absl::ToTimeT(time)));
    RevokedPtr entry(X509_REVOKED_new());
    good = good && entry != nullptr &&
           X509_REVOKED_set_serialNumber(entry.get(),
                                         ParseSerial(serial).get()) == 1 &&
           X509_REVOKED_set_revocationDate(entry.get(), date.get()) == 1;
    add(std::move(entry));
  }
  X509V3_CTX context = {};
  X509V3_set_ctx(&context, by.certificate.get(), nullptr, nullptr, list.get(),
                 0);
  const ExtensionPtr authority =
      Make(&context, {NID_authority_key_identifier, "keyid"});
  good = good && authority != nullptr &&
         X509_CRL_add_ext(list.get(), authority.get(), -1) == 1 &&
         X509_CRL_add1_ext_i2d(list.get(), NID_crl_number, number.get(), 0,
                               0) == 1;
  if (!good || X509_CRL_sort(list.get()) != 1 ||
      X509_CRL_sign(list.get(), by.key.get(), EVP_sha256()) == 0) {
    return OpensslError("a revocation list");
  }
  return list;
}

Subject SubjectOf(X509* certificate) {
  const X509_NAME* const name = X509_get_subject_name(certificate);
  Subject subject;
  subject.role = FieldOf(name, NID_organizationalUnitName);
  const NamesPtr names(static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME* const one = sk_GENERAL_NAME_value(names.get(), i);
    if (one->type == GEN_DNS) {
      subject.hosts.push_back(TextOf(one->d.dNSName));
    } else if (one->type == GEN_IPADD) {
      const ASN1_OCTET_STRING* const bytes = one->d.iPAddress;
      char text[INET6_ADDRSTRLEN] = "";
      inet_ntop(ASN1_STRING_length(bytes) == 4 ? AF_INET : AF_INET6,
                ASN1_STRING_get0_data(bytes), text, sizeof(text));
      subject.hosts.emplace_back(text);
    }
  }
  if (subject.hosts.empty()) {
    subject.name = FieldOf(name, NID_commonName);
  } else {
    subject.name = subject.hosts.front();
    subject.hosts.erase(subject.hosts.begin());
  }
  return subject;
}

bool IsIssuer(const X509* authority, const X509_NAME* issuer) {
  return X509_NAME_cmp(X509_get_subject_name(authority), issuer) == 0;
}

Period PeriodOf(const X509* certificate) {
  return {TimeOf(X509_get0_notBefore(certificate)),
          TimeOf(X509_get0_notAfter(certificate))};
}

std::string ToPem(X509* certificate) {
  return WritePem(PEM_write_bio_X509, certificate);
}

std::string ToPem(X509_CRL* list) {
  return WritePem(PEM_write_bio_X509_CRL, list);
}

std::string ToPem(EVP_PKEY* private_key) {
  return WritePem(PEM_write_bio_PKCS8PrivateKey, private_key, nullptr, nullptr,
                  0, nullptr, nullptr);
}

}  // namespace parley
