// Prints the CPU seconds that OpenSSL alone needs for the four operations that
// a secure sum cannot avoid: generating and adding one mask, hashing the model,
// one X25519 agreement, and checking one P-256 signature.
// Usage: secure_floor PARAMETERS
#include <openssl/ec.h>
#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>
#include <ctime>
#include <memory>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/numbers.h"
#include "common/base/log.h"

namespace parley {
namespace {

using Key = std::unique_ptr<EVP_PKEY, void (*)(EVP_PKEY*)>;
using KeyContext = std::unique_ptr<EVP_PKEY_CTX, void (*)(EVP_PKEY_CTX*)>;

constexpr size_t kBlockWords = 2048;
constexpr std::array<unsigned char, 4 * kBlockWords> kZeros = {};

void PrintSeconds(int repeats, absl::FunctionRef<bool()> operation) {
  PARLEY_CHECK(operation());
  const std::clock_t start = std::clock();
  for (int i = 0; i < repeats; ++i) PARLEY_CHECK(operation());
  const auto ticks = static_cast<double>(std::clock() - start);
  std::printf("%.9f\n", ticks / CLOCKS_PER_SEC / repeats);
}

bool AddMask(EVP_CIPHER_CTX* cipher, std::vector<uint32_t>& model) {
  alignas(64) uint32_t block[kBlockWords];
  for (size_t at = 0; at < model.size(); at += kBlockWords) {
    const size_t words = std::min(kBlockWords, model.size() - at);
    int bytes = static_cast<int>(4 * words);
    if (!EVP_EncryptUpdate(cipher, reinterpret_cast<unsigned char*>(block),
                           &bytes, kZeros.data(), bytes)) {
      return false;
    }
    for (size_t i = 0; i < words; ++i) model[at + i] += block[i];
  }
  return true;
}

void MeasureBulk(size_t parameters) {
  std::vector<uint32_t> model(parameters);
  const std::unique_ptr<EVP_CIPHER_CTX, void (*)(EVP_CIPHER_CTX*)> cipher(
      EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free);
  PARLEY_CHECK(EVP_EncryptInit(cipher.get(), EVP_aes_256_ctr(), kZeros.data(),
                               kZeros.data()));
  PrintSeconds(200, [&] { return AddMask(cipher.get(), model); });
  unsigned char digest[32];
  PrintSeconds(20, [&] {
    return EVP_Digest(model.data(), 4 * parameters, digest, nullptr,
                      EVP_sha256(), nullptr) == 1;
  });
}

void MeasureKeys() {
  unsigned char out[128];
  size_t size = sizeof out;
  const Key own(EVP_PKEY_Q_keygen(nullptr, nullptr, "X25519"), EVP_PKEY_free);
  const Key peer(EVP_PKEY_Q_keygen(nullptr, nullptr, "X25519"), EVP_PKEY_free);
  const KeyContext agree(EVP_PKEY_CTX_new(own.get(), nullptr),
                         EVP_PKEY_CTX_free);
  PARLEY_CHECK(EVP_PKEY_derive_init(agree.get()) == 1 &&
               EVP_PKEY_derive_set_peer(agree.get(), peer.get()) == 1);
  PrintSeconds(1000, [&] { return EVP_PKEY_derive(agree.get(), out, &size); });

  const Key signer(EVP_EC_gen("P-256"), EVP_PKEY_free);
  const KeyContext ecdsa(EVP_PKEY_CTX_new(signer.get(), nullptr),
                         EVP_PKEY_CTX_free);
  size = sizeof out;
  PARLEY_CHECK(EVP_PKEY_sign_init(ecdsa.get()) == 1 &&
               EVP_PKEY_sign(ecdsa.get(), out, &size, kZeros.data(), 32) == 1 &&
               EVP_PKEY_verify_init(ecdsa.get()) == 1);
  PrintSeconds(1000, [&] {
    return EVP_PKEY_verify(ecdsa.get(), out, size, kZeros.data(), 32) == 1;
  });
}

}  // namespace
}  // namespace parley

int main(int argc, char** argv) {
  size_t parameters = 0;
  if (argc != 2 || !absl::SimpleAtoi(argv[1], &parameters)) {
    std::fputs("usage: secure_floor PARAMETERS\n", stderr);
    return 2;
  }
  parley::MeasureBulk(parameters);
  parley::MeasureKeys();
  return 0;
}
