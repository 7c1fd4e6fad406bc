#include "common/certs/request.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/rpc/tls/kit.h"
#include "common/rpc/tls/public_key.h"

namespace parley {
namespace {

using RequestPtr = OpensslPtr<X509_REQ, X509_REQ_free>;
using KeyContextPtr = OpensslPtr<EVP_PKEY_CTX, EVP_PKEY_CTX_free>;

RequestPtr ReadRequest(absl::string_view pem) {
  return RequestPtr(PEM_read_bio_X509_REQ(ReadingBio(pem).get(), nullptr,
                                          NoPassphrase, nullptr));
}

std::string OnlyCommonName(const X509_NAME* subject) {
  const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
  if (at < 0 || X509_NAME_get_index_by_NID(subject, NID_commonName, at) >= 0) {
    return "";
  }
  return TextOf(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
}

absl::Status CheckRequest(X509_REQ* request) {
  if (request == nullptr) {
    return absl::InvalidArgumentError(
        "no certificate request in PEM format found, or it is damaged; create "
        "one with `parley certs request` or `openssl req -new`");
  }
  EVP_PKEY* const key = X509_REQ_get0_pubkey(request);
  PARLEY_RETURN_IF_ERROR(CheckKeyType(key));
  if (X509_REQ_verify(request, key) != 1) {
    return absl::InvalidArgumentError(
        "the request's signature is invalid, so it was changed or damaged; "
        "ask the site to send it again");
  }
  const KeyContextPtr context(EVP_PKEY_CTX_new(key, nullptr));
  if (context == nullptr || EVP_PKEY_public_check(context.get()) != 1) {
    return absl::InvalidArgumentError(
        "the request's public key is malformed; ask the site for a new key");
  }
  return absl::OkStatus();
}

KeyPtr AnyKeyIn(absl::string_view pem) {
  const std::vector<CertificatePtr> chain = ParseCertificates(pem);
  if (!chain.empty()) return KeyPtr(X509_get_pubkey(chain[0].get()));
  if (const RequestPtr request = ReadRequest(pem)) {
    return KeyPtr(X509_REQ_get_pubkey(request.get()));
  }
  if (KeyPtr key = ParsePrivateKey(pem)) return key;
  return KeyPtr(PEM_read_bio_PUBKEY(ReadingBio(pem).get(), nullptr,
                                    NoPassphrase, nullptr));
}

}  // namespace

absl::StatusOr<std::string> MakeCertificateRequest(const std::string& name,
                                                   EVP_PKEY* private_key) {
  PARLEY_RETURN_IF_ERROR(CheckKeyType(private_key));
  const bool hashes_itself =
      EVP_PKEY_get_base_id(private_key) == EVP_PKEY_ED25519;
  const RequestPtr request(X509_REQ_new());
  const BioPtr pem(BIO_new(BIO_s_mem()));
  // With an explicit string type, OpenSSL accepts names of over 64 characters.
  if (X509_NAME_add_entry_by_NID(
          X509_REQ_get_subject_name(request.get()), NID_commonName,
          V_ASN1_UTF8STRING,
          reinterpret_cast<const unsigned char*>(name.data()),
          static_cast<int>(name.size()), -1, 0) != 1 ||
      X509_REQ_set_pubkey(request.get(), private_key) != 1 ||
      X509_REQ_sign(request.get(), private_key,
                    hashes_itself ? nullptr : EVP_sha256()) <= 0 ||
      PEM_write_bio_X509_REQ(pem.get(), request.get()) != 1) {
    ERR_clear_error();
    return absl::InternalError("OpenSSL cannot create a certificate request");
  }
  return ContentsOf(pem);
}

absl::StatusOr<CertificateRequest> ParseCertificateRequest(
    absl::string_view pem) {
  if (pem.size() > kMaxCertificateRequestBytes) {
    return absl::InvalidArgumentError(
        absl::StrCat("too large for a certificate request (maximum ",
                     kMaxCertificateRequestBytes, " bytes)"));
  }
  const RequestPtr request = ReadRequest(pem);
  const absl::Status valid = CheckRequest(request.get());
  ERR_clear_error();
  PARLEY_RETURN_IF_ERROR(valid);
  return CertificateRequest{
      OnlyCommonName(X509_REQ_get_subject_name(request.get())),
      KeyPtr(X509_REQ_get_pubkey(request.get()))};
}

absl::StatusOr<std::string> FingerprintIn(absl::string_view text) {
  std::string pem(text);
  // The first certificate of a damaged kit would be the authority's.
  if (text.find("<tls-") != text.npos) {
    PARLEY_ASSIGN_OR_RETURN(Kit kit, ParseKit(text));
    pem = std::move(kit.cert);
  }
  std::string fingerprint = KeyFingerprint(AnyKeyIn(pem).get());
  ERR_clear_error();
  if (!fingerprint.empty()) return fingerprint;
  return absl::InvalidArgumentError(
      "expected a kit, or a certificate, certificate request or key in PEM "
      "format without a passphrase");
}

}  // namespace parley
