// Compares the secure sum's arithmetic with the output of mask_vectors.py.
#include <gtest/gtest.h>

#include <cstdint>
#include <cstring>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "common/privacy/crypto.h"
#include "common/privacy/masks.h"
#include "common/privacy/shamir.h"

namespace parley {
namespace {

std::string KeyOfLetter(char letter) { return std::string(kKeyBytes, letter); }

std::string HexOf(absl::string_view bytes) {
  return absl::BytesToHexString(bytes);
}

std::string VectorSecret() {
  return AgreementKey(KeyOfLetter('a'))
      .Agree(AgreementKey(KeyOfLetter('b')).public_key())
      .value_or("");
}

Masks VectorMasks() {
  Masks masks(KeyOfLetter('x'));
  masks.AddOwn(KeyOfLetter('s'), /*subtract=*/false);
  masks.AddPair(VectorSecret(), 12, 3);
  return masks;
}

// Masks the numbers 0 to 5000, and returns the last 24 bytes.
std::string MaskedPayloadEnd(DType dtype) {
  constexpr int64_t kElements = 5001;
  const size_t width = SizeOf(dtype);
  ParameterVector payload(dtype, kElements);
  for (int64_t i = 0; i < kElements; ++i) {
    std::memcpy(payload.data() + i * width, &i, width);
  }
  VectorMasks().Apply("model", payload, kElements);
  return HexOf({payload.data() + kElements * width - 24, 24});
}

TEST(MaskVectors, DigestsAndKeys) {
  EXPECT_EQ(
      HexOf(Transcript("domain").Add("").Add("field").Add(7).Add(-2).Digest()),
      "e7f99a6cfa13c91409ccb552691fcc3bd3e41c8d5951bb2bddd62cd0faea68fb");
  EXPECT_EQ(
      HexOf(DeriveKey(KeyOfLetter('s'), "parley own mask" + KeyOfLetter('x'))),
      "4a333970d7233b5ffc55d4913276079417d2eeb3ba2398c869f5e761f3b439b1");
  EXPECT_EQ(HexOf(AgreementKey(KeyOfLetter('b')).public_key()),
            "4a4f8ccde198d66e99b4c014418a3223ce256c98900ae4a6811fd10f7eb84c2c");
  EXPECT_EQ(HexOf(DerivePairKey(VectorSecret(),
                                "parley pair mask" + KeyOfLetter('x'), 12, 3)),
            "694ae2ad2f67a5656342994fe5e82ff0b7e781be0e1caf68542b7d902aa8db84");
}

TEST(MaskVectors, SealedBox) {
  EXPECT_EQ(HexOf(Seal(KeyOfLetter('a'), 25, KeyOfLetter('x'), "two shares")),
            "c1101a47097df29d2a57d1031f5bcf6caf3ff02bf2bf01bd89ef");
}

TEST(MaskVectors, PayloadsOfBothWidths) {
  EXPECT_EQ(MaskedPayloadEnd(DType::kFloat32),
            "a7ff76b4ec6d4cf7ffc5763c84ba555ac3f59cafc5e2c082");
  EXPECT_EQ(MaskedPayloadEnd(DType::kFloat64),
            "48c7b54a8870356bd10a28e45b8d560f161961809218ddb8");
}

TEST(MaskVectors, CountsAndReals) {
  Tally tally;
  tally.SetCounts("clients", {1, 0, -5});
  std::vector<ExactSum> reals(2);
  reals[0].Add(-0.1);
  reals[1].Add(3e200);
  tally.SetReals("scalar:loss", reals);
  VectorMasks().Apply(tally);
  const auto bytes = [&tally](const char* name) {
    const std::vector<uint64_t>& words = tally.entries()[name].words;
    return absl::string_view(reinterpret_cast<const char*>(words.data()),
                             words.size() * sizeof(uint64_t));
  };
  EXPECT_EQ(HexOf(bytes("clients")),
            "3a1e13af543753f33e12da0c51134c238fff789e34e608de");
  EXPECT_EQ(HexOf(Sha256(bytes("scalar:loss"))),
            "f8c43abf568f9d5c02477c3501cff4cb833c74e56482fc0026affa795184df3c");
}

TEST(MaskVectors, PackedNumbers) {
  Tally tally;
  Tally::Entry& entry = tally.entries()["tally:sums"];
  entry.bytes = 5;
  for (uint64_t x = 0; x < 5001; ++x) entry.words.push_back(x);
  VectorMasks().Apply(tally);
  EXPECT_EQ(HexOf(Sha256(tally.ToProto().entries(0).packed())),
            "7dae4818f6aec245e119218b2e4f862c79c20ac8ac4ac8f3e6973861be8eb041");
}

TEST(MaskVectors, SharesRecombine) {
  KeyShares shares = {
      {0, "00a9aa8d88ea7f40dd4d84fe5b9828a5cee7a37dbfc549eeb4783ca46158a794ac"},
      {4, "00631698d2f9a66e187c0ea3bbc29eb301c08b99167e89235588c654e42598c765"},
      {99,
       "00d6b5ba0481876788fec61f97fb0d29279b74afaaa591116748306d528302f941"}};
  for (auto& [holder, share] : shares) share = absl::HexStringToBytes(share);
  EXPECT_EQ(KeyCombiner().Combine(shares), KeyOfLetter('s'));
}

}  // namespace
}  // namespace parley
