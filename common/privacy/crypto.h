// The cryptographic primitives of the secure sum and of private noise, as thin
// wrappers around OpenSSL. A failure of OpenSSL itself, which means that it has
// no memory or no random source, aborts the program.
#ifndef PARLEY_COMMON_PRIVACY_CRYPTO_H_
#define PARLEY_COMMON_PRIVACY_CRYPTO_H_

#include <openssl/types.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"

namespace parley {

// The size of digests, symmetric keys and X25519 keys, which are all strings.
inline constexpr size_t kKeyBytes = 32;

// Returns a key from the operating system's secure source.
std::string RandomKey();

std::string Sha256(absl::string_view data);

// SHA-256 of a sequence of fields. Each field is preceded by its length as 8
// little-endian bytes, so different sequences have different digests.
class Transcript {
 public:
  // `domain` is the first field, and says what the digest is for.
  explicit Transcript(absl::string_view domain);

  Transcript& Add(absl::string_view field);
  Transcript& Add(uint64_t number);  // As a field of 8 little-endian bytes.
  std::string Digest();              // The last call.

 private:
  std::unique_ptr<EVP_MD_CTX, void (*)(EVP_MD_CTX*)> context_;
};

// Returns a key made by HKDF-SHA256 (RFC 5869) without a salt.
std::string DeriveKey(absl::string_view secret, absl::string_view info);

// An X25519 key pair (RFC 7748). Immutable.
class AgreementKey {
 public:
  // `secret` has kKeyBytes bytes.
  explicit AgreementKey(absl::string_view secret = RandomKey());

  const std::string& secret() const { return secret_; }
  const std::string& public_key() const { return public_key_; }
  // Returns the shared secret, or nothing if `other` is not a valid public key.
  std::optional<std::string> Agree(absl::string_view other) const;

 private:
  std::string secret_;
  std::string public_key_;
  std::shared_ptr<EVP_PKEY> key_;
};

// AES-256-GCM with a tag of 16 bytes. The nonce is `number` as 8 little-endian
// bytes and 4 zeros; one key must never seal two messages under one number.
std::string Seal(absl::string_view key, uint64_t number,
                 absl::string_view context, absl::string_view message);
// Returns nothing unless `box` was sealed with the same three arguments.
std::optional<std::string> Unseal(absl::string_view key, uint64_t number,
                                  absl::string_view context,
                                  absl::string_view box);

// The AES-256-CTR key stream. Thread-compatible.
class KeyStream {
 public:
  // Starts the stream of that label. Its first counter block is the first 16
  // bytes of the label's SHA-256.
  KeyStream(absl::string_view key, absl::string_view label);

  // Starts the stream of another label, given the label's SHA-256.
  void Restart(absl::string_view label_digest);
  // Writes the next `bytes` bytes of the stream.
  void Fill(void* out, size_t bytes);

 private:
  std::unique_ptr<EVP_CIPHER_CTX, void (*)(EVP_CIPHER_CTX*)> context_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_CRYPTO_H_
