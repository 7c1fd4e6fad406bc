#include "common/privacy/masks.h"

#include <algorithm>
#include <cstring>
#include <optional>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/kernels/wide_vectors.h"
#include "common/privacy/crypto.h"
#include "common/privacy/packed_numbers.h"
#include "common/privacy/sum_graph.h"

namespace parley {
namespace {

// A block of a payload stays in the first-level cache while a batch of streams
// is added to it.
constexpr size_t kMaskBlockBytes = 8192;
constexpr size_t kMaskBatch = 128;

template <typename Word, bool kSubtract>
void AddVectors(size_t bytes, const char* term, char* sum) {
  const auto add = [&]<typename Lanes>(size_t at, Lanes*) {
    Lanes x, y;
    std::memcpy(&x, sum + at, sizeof x);
    std::memcpy(&y, term + at, sizeof y);
    x = kSubtract ? x - y : x + y;
    std::memcpy(sum + at, &x, sizeof x);
  };
  using Vector [[gnu::vector_size(32)]] = Word;
  size_t at = 0;
#pragma GCC unroll 4
  for (; at + sizeof(Vector) <= bytes; at += sizeof(Vector)) {
    add(at, static_cast<Vector*>(nullptr));
  }
  for (; at < bytes; at += sizeof(Word)) add(at, static_cast<Word*>(nullptr));
}

template <typename Word, bool kSubtract>
void AddWords(size_t bytes, const char* term, char* sum) {
  WithWideVectors([=] { AddVectors<Word, kSubtract>(bytes, term, sum); });
}

auto WordAdder(DType dtype, bool subtract) {
  if (dtype == DType::kFloat32) {
    return subtract ? AddWords<uint32_t, true> : AddWords<uint32_t, false>;
  }
  return subtract ? AddWords<uint64_t, true> : AddWords<uint64_t, false>;
}

std::string LabelOf(const std::string& name, const Tally::Entry& entry) {
  const bool narrow = entry.bytes < 8;
  return absl::StrCat(
      narrow ? "packed:" : "tally:", narrow ? entry.bytes : entry.width, ":",
      entry.words.size(), ":", name);
}

bool Survived(const v1::SealedSum& sum, uint32_t member) {
  return absl::c_binary_search(sum.survivors(), member);
}

}  // namespace

void AddIntegers(DType dtype, int64_t elements, const char* term, char* sum) {
  WordAdder(dtype, /*subtract=*/false)(elements * SizeOf(dtype), term, sum);
}

void Masks::AddOwn(absl::string_view seed, bool subtract) {
  masks_.push_back({DeriveKey(seed, "parley own mask" + binding_), subtract});
}

void Masks::AddPair(absl::string_view secret, uint32_t own, uint32_t other) {
  masks_.push_back(
      {DerivePairKey(secret, "parley pair mask" + binding_, own, other),
       /*subtract=*/own > other});
}

std::string DerivePairKey(absl::string_view secret, absl::string_view info,
                          uint32_t a, uint32_t b) {
  return DeriveKey(
      secret, absl::StrCat(info, ":", std::min(a, b), ":", std::max(a, b)));
}

v1::Tally Masks::ToMaskedProto(Tally tally) const {
  PackedEntries packed;
  Apply(tally, &packed);
  v1::Tally message = tally.ToProto();
  for (v1::Tally::Entry& entry : *message.mutable_entries()) {
    if (auto node = packed.extract(entry.name())) {
      entry.set_count(node.mapped().count());
      entry.mutable_packed()->swap(*node.mapped().mutable_packed());
    }
  }
  return message;
}

void Masks::Apply(Tally& tally, PackedEntries* packed) const {
  constexpr size_t kBlockWords = kMaskBlockBytes / sizeof(uint64_t);
  alignas(64) char bytes[kMaskBlockBytes];
  std::vector<uint64_t> words;
  for (size_t first = 0; first < masks_.size(); first += kMaskBatch) {
    const auto batch = absl::MakeConstSpan(masks_).subspan(first, kMaskBatch);
    std::vector<KeyStream> streams;
    for (const Mask& mask : batch) streams.emplace_back(mask.key, "");
    for (auto& [name, entry] : tally.entries()) {
      const std::string label = Sha256(LabelOf(name, entry));
      for (KeyStream& stream : streams) stream.Restart(label);
      if (entry.width > 1) {
        words.resize(entry.words.size());
        for (size_t i = 0; i < batch.size(); ++i) {
          streams[i].Fill(words.data(), words.size() * sizeof(uint64_t));
          batch[i].subtract ? entry.Subtract(words) : entry.Add(words);
        }
        continue;
      }
      v1::Tally::Entry* to = nullptr;
      if (packed && entry.bytes < 8 && first + batch.size() == masks_.size()) {
        to = &(*packed)[name];
        to->mutable_packed()->reserve((entry.words.size() + kPackedBlock) *
                                      entry.bytes);
      }
      for (size_t at = 0; at < entry.words.size(); at += kBlockWords) {
        const auto block = absl::MakeSpan(entry.words).subspan(at, kBlockWords);
        for (size_t i = 0; i < batch.size(); ++i) {
          streams[i].Fill(bytes, block.size() * entry.bytes);
          AddUnsigned(bytes, entry.bytes, batch[i].subtract, block);
        }
        if (to) PackLowBytes(block, entry.bytes, *to);
      }
      if (to) entry.words.clear();
    }
  }
}

void Masks::Apply(absl::string_view name, ParameterVector& payload,
                  int64_t elements) const {
  const size_t width = SizeOf(payload.dtype());
  const size_t bytes = elements * width;
  const std::string label =
      absl::StrCat("payload:", width, ":", elements, ":", name);
  alignas(64) char block[kMaskBlockBytes];
  for (size_t first = 0; first < masks_.size(); first += kMaskBatch) {
    const auto batch = absl::MakeConstSpan(masks_).subspan(first, kMaskBatch);
    std::vector<KeyStream> streams;
    for (const Mask& mask : batch) streams.emplace_back(mask.key, label);
    for (size_t at = 0; at < bytes; at += kMaskBlockBytes) {
      const size_t size = std::min(kMaskBlockBytes, bytes - at);
      for (size_t i = 0; i < batch.size(); ++i) {
        streams[i].Fill(block, size);
        WordAdder(payload.dtype(), batch[i].subtract)(size, block,
                                                      payload.data() + at);
      }
    }
  }
}

std::vector<uint32_t> MaskOwners(const v1::SealedSum& sum) {
  const SumGraph graph = SumGraph::Of(sum.roster());
  const auto survived = [&sum](uint32_t i) { return Survived(sum, i); };
  std::vector<uint32_t> owners;
  for (const uint32_t dealer : sum.dealers()) {
    if (survived(dealer) || absl::c_any_of(graph.Around(dealer), survived)) {
      owners.push_back(dealer);
    }
  }
  return owners;
}

absl::StatusOr<Masks> Masks::Removing(const v1::SealedSum& sum,
                                      const std::vector<KeyShares>& shares) {
  const SumGraph graph = SumGraph::Of(sum.roster());
  const auto member = [&sum](uint32_t index) -> const v1::Roster::Member& {
    return sum.roster().members(static_cast<int>(index));
  };
  Masks masks(sum.binding());
  KeyCombiner combiner;
  for (const uint32_t owner : MaskOwners(sum)) {
    const absl::Status wrong =
        absl::DataLossError(absl::StrCat("the mask of ", member(owner).name(),
                                         " cannot be removed, because a client "
                                         "has sent a wrong key share for it"));
    const std::optional<std::string> secret = combiner.Combine(shares[owner]);
    if (!secret) return wrong;
    if (Survived(sum, owner)) {
      masks.AddOwn(*secret, /*subtract=*/true);
      continue;
    }
    // The masks that the lost member would have added cancel its neighbours'.
    const AgreementKey key(*secret);
    if (key.public_key() != member(owner).keys().mask_key()) return wrong;
    for (const uint32_t neighbour : graph.Around(owner)) {
      if (!Survived(sum, neighbour)) continue;
      const auto shared = key.Agree(member(neighbour).keys().mask_key());
      if (!shared) return wrong;
      masks.AddPair(*shared, owner, neighbour);
    }
  }
  return masks;
}

}  // namespace parley
