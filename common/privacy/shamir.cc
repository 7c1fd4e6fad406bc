#include "common/privacy/shamir.h"

#include <openssl/bn.h>

#include <memory>
#include <utility>

#include "common/base/log.h"
#include "common/privacy/crypto.h"

namespace parley {
namespace {

using BigNumber = std::unique_ptr<BIGNUM, void (*)(BIGNUM*)>;
using BigContext = std::unique_ptr<BN_CTX, void (*)(BN_CTX*)>;

BigNumber FromBigEndian(absl::string_view bytes) {
  BigNumber number(
      BN_bin2bn(reinterpret_cast<const unsigned char*>(bytes.data()),
                static_cast<int>(bytes.size()), nullptr),
      BN_clear_free);
  PARLEY_CHECK(number != nullptr);
  return number;
}

// Returns nothing if the number does not fit.
std::optional<std::string> ToBigEndian(const BigNumber& number, size_t size) {
  std::string bytes(size, '\0');
  if (BN_bn2binpad(number.get(), reinterpret_cast<unsigned char*>(bytes.data()),
                   static_cast<int>(size)) < 0) {
    return std::nullopt;
  }
  return bytes;
}

const BIGNUM* FieldPrime() {
  static const BIGNUM* const prime = [] {
    BIGNUM* const number = BN_new();
    PARLEY_CHECK(number && BN_set_bit(number, 256) && BN_add_word(number, 297));
    return number;
  }();
  return prime;
}

// Returns the product of x_j / (x_j - x_i) over all other holders j.
std::string LagrangeWeight(absl::Span<const uint32_t> holders, uint32_t holder,
                           BN_CTX* context) {
  const BigNumber above = FromBigEndian("\1");
  const BigNumber below = FromBigEndian("\1");
  bool negative = false;
  for (const uint32_t other : holders) {
    if (other == holder) continue;
    negative ^= other < holder;
    PARLEY_CHECK(BN_mul_word(above.get(), uint64_t{other} + 1) &&
                 BN_mul_word(below.get(),
                             other < holder ? holder - other : other - holder));
  }
  BN_set_negative(above.get(), negative);
  PARLEY_CHECK(
      BN_mod_inverse(below.get(), below.get(), FieldPrime(), context) &&
      BN_mod_mul(above.get(), above.get(), below.get(), FieldPrime(), context));
  return ToBigEndian(above, kShareBytes).value_or("");
}

}  // namespace

std::vector<std::string> SplitKey(absl::string_view key, int32_t threshold,
                                  absl::Span<const uint32_t> holders) {
  const BigContext context(BN_CTX_new(), BN_CTX_free);
  std::vector<BigNumber> coefficients;  // The highest power first.
  for (int32_t i = 1; i < threshold; ++i) {
    coefficients.push_back(FromBigEndian(""));
    PARLEY_CHECK(BN_priv_rand_range(coefficients.back().get(), FieldPrime()));
  }
  coefficients.push_back(FromBigEndian(key));
  std::vector<std::string> shares;
  for (const uint32_t holder : holders) {
    const BigNumber value = FromBigEndian("");
    for (const BigNumber& coefficient : coefficients) {
      PARLEY_CHECK(BN_mul_word(value.get(), uint64_t{holder} + 1) &&
                   BN_add(value.get(), value.get(), coefficient.get()));
    }
    PARLEY_CHECK(
        BN_nnmod(value.get(), value.get(), FieldPrime(), context.get()));
    shares.push_back(ToBigEndian(value, kShareBytes).value_or(""));
  }
  return shares;
}

std::optional<std::string> KeyCombiner::Combine(const KeyShares& shares) {
  const BigContext context(BN_CTX_new(), BN_CTX_free);
  std::vector<uint32_t> holders;
  for (const auto& [holder, share] : shares) holders.push_back(holder);
  if (holders != holders_) {
    holders_ = std::move(holders);
    weights_.clear();
    for (const uint32_t holder : holders_) {
      weights_.push_back(LagrangeWeight(holders_, holder, context.get()));
    }
  }
  const BigNumber key = FromBigEndian("");
  size_t i = 0;
  for (const auto& [holder, share] : shares) {
    const BigNumber term = FromBigEndian(share);
    PARLEY_CHECK(BN_mul(term.get(), term.get(),
                        FromBigEndian(weights_[i++]).get(), context.get()) &&
                 BN_add(key.get(), key.get(), term.get()));
  }
  PARLEY_CHECK(BN_nnmod(key.get(), key.get(), FieldPrime(), context.get()));
  return ToBigEndian(key, kKeyBytes);
}

}  // namespace parley
