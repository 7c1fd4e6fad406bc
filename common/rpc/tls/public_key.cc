#include "common/rpc/tls/public_key.h"

#include <openssl/core_names.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <openssl/x509.h>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"

namespace parley {
namespace {

// Returns the name of an EC key's curve, or "" if the key spells out the
// curve's parameters, which RFC 5480 forbids in certificates.
std::string NamedCurveOf(const EVP_PKEY* key) {
  char name[64] = "";
  int spelled_out = 0;
  EVP_PKEY_get_int_param(key, OSSL_PKEY_PARAM_EC_DECODED_FROM_EXPLICIT_PARAMS,
                         &spelled_out);
  if (spelled_out == 0) {
    EVP_PKEY_get_group_name(key, name, sizeof(name), nullptr);
  }
  return name;
}

template <typename Key>
std::string FingerprintBy(int (*encode)(const Key*, unsigned char**),
                          const Key* key) {
  unsigned char* der = nullptr;
  const int size = key == nullptr ? 0 : encode(key, &der);
  if (size <= 0) return "";
  const std::string digest = Sha256Hex(
      {reinterpret_cast<const char*>(der), static_cast<size_t>(size)});
  OPENSSL_free(der);
  return "sha256:" + digest;
}

}  // namespace

std::string KeyFingerprint(const EVP_PKEY* key) {
  return FingerprintBy(i2d_PUBKEY, key);
}

std::string FingerprintOfCertificate(const X509* certificate) {
  return FingerprintBy(i2d_X509_PUBKEY, X509_get_X509_PUBKEY(certificate));
}

std::string Sha256Hex(absl::string_view text) {
  std::string digest(SHA256_DIGEST_LENGTH, '\0');
  SHA256(reinterpret_cast<const unsigned char*>(text.data()), text.size(),
         reinterpret_cast<unsigned char*>(digest.data()));
  return absl::BytesToHexString(digest);
}

std::string KeyTypeWarning(const EVP_PKEY* key) {
  if (key == nullptr) return "";
  const bool edwards = EVP_PKEY_get_base_id(key) == EVP_PKEY_ED25519;
  if (!edwards && (EVP_PKEY_get_base_id(key) != EVP_PKEY_EC ||
                   NamedCurveOf(key) != SN_secp521r1)) {
    return "";
  }
  return absl::StrCat(
      "the key is of type ", edwards ? "Ed25519" : "P-521",
      ", which Python's grpcio from PyPI does not support, so parley.connect "
      "and the pure-Python client cannot connect with this certificate or to "
      "a coordinator that has it; use P-256, P-384 or RSA if you need them");
}

absl::Status CheckKeyType(const EVP_PKEY* key) {
  std::string found = "of an unsupported type";
  switch (key == nullptr ? EVP_PKEY_NONE : EVP_PKEY_get_base_id(key)) {
    case EVP_PKEY_ED25519:
      return absl::OkStatus();
    case EVP_PKEY_RSA: {
      const int bits = EVP_PKEY_get_bits(key);
      if (bits >= 2048 && bits <= 8192) return absl::OkStatus();
      found = absl::StrCat("RSA with ", bits, " bits");
      break;
    }
    case EVP_PKEY_EC: {
      const std::string curve = NamedCurveOf(key);
      if (curve == SN_X9_62_prime256v1 || curve == SN_secp384r1 ||
          curve == SN_secp521r1) {
        return absl::OkStatus();
      }
      found = curve.empty() ? "on an unnamed curve" : "on the curve " + curve;
      break;
    }
    default:
      break;
  }
  return absl::InvalidArgumentError(
      absl::StrCat("the key is ", found,
                   "; use ECDSA on P-256, P-384 or P-521, RSA with 2048 to "
                   "8192 bits, or Ed25519"));
}

}  // namespace parley
