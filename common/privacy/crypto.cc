#include "common/privacy/crypto.h"

#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/kdf.h>
#include <openssl/rand.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "common/base/log.h"

namespace parley {
namespace {

constexpr int kTagBytes = 16;

template <typename T>
using Owned = std::unique_ptr<T, void (*)(T*)>;

const unsigned char* In(absl::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

unsigned char* Out(std::string& text) {
  return reinterpret_cast<unsigned char*>(text.data());
}

int SizeOfText(absl::string_view text) { return static_cast<int>(text.size()); }

// Algorithms are fetched once, because a fetch costs more than a short message.
const EVP_MD* Sha256Algorithm() {
  static const EVP_MD* const algorithm =
      EVP_MD_fetch(nullptr, "SHA256", nullptr);
  return algorithm;
}

Owned<EVP_CIPHER_CTX> StartGcm(absl::string_view key, uint64_t number,
                               absl::string_view context, bool encrypt) {
  static const EVP_CIPHER* const algorithm =
      EVP_CIPHER_fetch(nullptr, "AES-256-GCM", nullptr);
  std::array<unsigned char, 12> nonce = {};
  std::memcpy(nonce.data(), &number, sizeof number);
  Owned<EVP_CIPHER_CTX> gcm(EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free);
  int size = 0;
  PARLEY_CHECK(key.size() == kKeyBytes && gcm != nullptr &&
               EVP_CipherInit_ex2(gcm.get(), algorithm, In(key), nonce.data(),
                                  encrypt, nullptr) == 1 &&
               EVP_CipherUpdate(gcm.get(), nullptr, &size, In(context),
                                SizeOfText(context)) == 1);
  return gcm;
}

}  // namespace

std::string RandomKey() {
  std::string key(kKeyBytes, '\0');
  PARLEY_CHECK(RAND_priv_bytes(Out(key), SizeOfText(key)) == 1);
  return key;
}

std::string Sha256(absl::string_view data) {
  std::string digest(kKeyBytes, '\0');
  PARLEY_CHECK(EVP_Digest(data.data(), data.size(), Out(digest), nullptr,
                          Sha256Algorithm(), nullptr) == 1);
  return digest;
}

Transcript::Transcript(absl::string_view domain)
    : context_(EVP_MD_CTX_new(), EVP_MD_CTX_free) {
  PARLEY_CHECK(context_ != nullptr &&
               EVP_DigestInit_ex2(context_.get(), Sha256Algorithm(), nullptr));
  Add(domain);
}

Transcript& Transcript::Add(absl::string_view field) {
  const uint64_t size = field.size();
  PARLEY_CHECK(EVP_DigestUpdate(context_.get(), &size, sizeof size) == 1 &&
               EVP_DigestUpdate(context_.get(), field.data(), size) == 1);
  return *this;
}

Transcript& Transcript::Add(uint64_t number) {
  return Add(
      absl::string_view(reinterpret_cast<const char*>(&number), sizeof number));
}

std::string Transcript::Digest() {
  std::string digest(kKeyBytes, '\0');
  PARLEY_CHECK(EVP_DigestFinal_ex(context_.get(), Out(digest), nullptr) == 1);
  return digest;
}

std::string DeriveKey(absl::string_view secret, absl::string_view info) {
  static EVP_KDF* const algorithm = EVP_KDF_fetch(nullptr, "HKDF", nullptr);
  const Owned<EVP_KDF_CTX> hkdf(EVP_KDF_CTX_new(algorithm), EVP_KDF_CTX_free);
  char digest[] = "SHA256";
  const OSSL_PARAM parameters[] = {
      OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, digest, 0),
      OSSL_PARAM_construct_octet_string(
          OSSL_KDF_PARAM_KEY, const_cast<char*>(secret.data()), secret.size()),
      OSSL_PARAM_construct_octet_string(
          OSSL_KDF_PARAM_INFO, const_cast<char*>(info.data()), info.size()),
      OSSL_PARAM_construct_end()};
  std::string key(kKeyBytes, '\0');
  PARLEY_CHECK(hkdf != nullptr && EVP_KDF_derive(hkdf.get(), Out(key),
                                                 key.size(), parameters) == 1);
  return key;
}

AgreementKey::AgreementKey(absl::string_view secret)
    : secret_(secret),
      public_key_(kKeyBytes, '\0'),
      key_(EVP_PKEY_new_raw_private_key(EVP_PKEY_X25519, nullptr, In(secret),
                                        secret.size()),
           EVP_PKEY_free) {
  size_t size = public_key_.size();
  PARLEY_CHECK(key_ != nullptr && EVP_PKEY_get_raw_public_key(
                                      key_.get(), Out(public_key_), &size));
}

std::optional<std::string> AgreementKey::Agree(absl::string_view other) const {
  const Owned<EVP_PKEY> peer(
      EVP_PKEY_new_raw_public_key(EVP_PKEY_X25519, nullptr, In(other),
                                  other.size()),
      EVP_PKEY_free);
  const Owned<EVP_PKEY_CTX> agreement(EVP_PKEY_CTX_new(key_.get(), nullptr),
                                      EVP_PKEY_CTX_free);
  std::string shared(kKeyBytes, '\0');
  size_t size = shared.size();
  // The derivation fails for points of small order, whose secret is zero.
  if (peer != nullptr && agreement != nullptr &&
      EVP_PKEY_derive_init(agreement.get()) == 1 &&
      EVP_PKEY_derive_set_peer_ex(agreement.get(), peer.get(), 0) == 1 &&
      EVP_PKEY_derive(agreement.get(), Out(shared), &size) == 1) {
    return shared;
  }
  ERR_clear_error();
  return std::nullopt;
}

std::string Seal(absl::string_view key, uint64_t number,
                 absl::string_view context, absl::string_view message) {
  const auto gcm = StartGcm(key, number, context, /*encrypt=*/true);
  std::string box(message.size() + kTagBytes, '\0');
  unsigned char* const tag = Out(box) + message.size();
  int size = 0;
  PARLEY_CHECK(
      EVP_CipherUpdate(gcm.get(), Out(box), &size, In(message),
                       SizeOfText(message)) == 1 &&
      EVP_CipherFinal_ex(gcm.get(), tag, &size) == 1 &&
      EVP_CIPHER_CTX_ctrl(gcm.get(), EVP_CTRL_AEAD_GET_TAG, kTagBytes, tag));
  return box;
}

std::optional<std::string> Unseal(absl::string_view key, uint64_t number,
                                  absl::string_view context,
                                  absl::string_view box) {
  if (box.size() < kTagBytes) return std::nullopt;
  const auto gcm = StartGcm(key, number, context, /*encrypt=*/false);
  std::string message(box.size() - kTagBytes, '\0');
  std::string tag(box.substr(message.size()));
  int size = 0;
  if (EVP_CipherUpdate(gcm.get(), Out(message), &size, In(box),
                       SizeOfText(message)) == 1 &&
      EVP_CIPHER_CTX_ctrl(gcm.get(), EVP_CTRL_AEAD_SET_TAG, kTagBytes,
                          tag.data()) == 1 &&
      EVP_CipherFinal_ex(gcm.get(), Out(tag), &size) == 1) {
    return message;
  }
  ERR_clear_error();
  return std::nullopt;
}

KeyStream::KeyStream(absl::string_view key, absl::string_view label)
    : context_(EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free) {
  static const EVP_CIPHER* const algorithm =
      EVP_CIPHER_fetch(nullptr, "AES-256-CTR", nullptr);
  PARLEY_CHECK(key.size() == kKeyBytes && context_ != nullptr &&
               EVP_EncryptInit_ex2(context_.get(), algorithm, In(key),
                                   In(Sha256(label)), nullptr) == 1);
}

void KeyStream::Restart(absl::string_view label_digest) {
  PARLEY_CHECK(label_digest.size() == kKeyBytes &&
               EVP_EncryptInit_ex2(context_.get(), nullptr, nullptr,
                                   In(label_digest), nullptr) == 1);
}

void KeyStream::Fill(void* out, size_t bytes) {
  // The stream is the encryption of zeros.
  static const std::array<unsigned char, 8192> zeros = {};
  for (size_t at = 0; at < bytes; at += zeros.size()) {
    int size = static_cast<int>(std::min(zeros.size(), bytes - at));
    PARLEY_CHECK(EVP_EncryptUpdate(context_.get(),
                                   static_cast<unsigned char*>(out) + at, &size,
                                   zeros.data(), size) == 1);
  }
}

}  // namespace parley
