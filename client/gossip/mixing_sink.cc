#include "client/gossip/mixing_sink.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/wire/parameter_sink.h"

namespace parley {
namespace {

// What is mixed at once; its numbers lie in the cache. Sums add up by these,
// wherever chunks end.
constexpr int64_t kBlock = 4096;
constexpr int64_t kPastCacheBytes = 16 << 20;

}  // namespace

MixingSink::MixingSink(Options options)
    : options_(std::move(options)),
      dtype_(options_.sent->dtype()),
      elements_(options_.sent->elements()),
      window_(ParameterVector::Uninitialized(dtype_,
                                             std::min(kBlock, elements_))) {}

void MixingSink::Begin(const v1::PeerBegin& begin) {
  if (begin.scale() != 0) options_.weight *= begin.scale();
  if (begin.weight() > 0 && options_.omega > 0) {
    by_omega_ = 1 / begin.weight();
    by_sent_omega_ = 1 / options_.omega;
  }
}

absl::Status MixingSink::Write(const ChunkHeader& header,
                               absl::Span<const absl::string_view> pieces) {
  const int64_t number = SizeOf(dtype_);
  const uint64_t before = mixed_ * number + waiting_;
  PARLEY_RETURN_IF_ERROR(CheckChunk(header, pieces, /*payload=*/0, before,
                                    elements_ * number - before, number)
                             .status());
  const bool finite =
      dtype_ == DType::kFloat32 ? Mix<float>(pieces) : Mix<double>(pieces);
  return finite ? absl::OkStatus() : RefuseChunk(header, kNotFinite);
}

template <typename T>
bool MixingSink::Mix(absl::Span<const absl::string_view> pieces) {
  for (absl::string_view piece : pieces) {
    while (!piece.empty()) {
      const int64_t n = std::min(kBlock, elements_ - mixed_);
      const size_t bytes = n * sizeof(T);
      const absl::string_view part = piece.substr(0, bytes - waiting_);
      piece.remove_prefix(part.size());
      const char* block = part.data();
      if (part.size() < bytes ||
          reinterpret_cast<uintptr_t>(block) % alignof(T) != 0) {
        waiting_ += part.copy(window_.data() + waiting_, part.size());
        if (waiting_ < bytes) break;
        block = window_.data();
        waiting_ = 0;
      }
      if (!MixBlock(n, reinterpret_cast<const T*>(block))) return false;
    }
  }
  return true;
}

template <typename T>
bool MixingSink::MixBlock(int64_t n, const T* numbers) {
  const Kernels<T>& kernels = KernelsFor<T>();
  const auto mix = options_.flow ? kernels.mix : kernels.mix_difference;
  const T* const sent = options_.sent->As<T>().data();
  const T* const mixed =
      options_.mixed == nullptr ? nullptr : options_.mixed->As<T>().data();
  T* const staged = options_.staged->As<T>().data();
  // What is out of the cache again when it is read need not go through it.
  const bool past_cache = options_.staged->bytes() > kPastCacheBytes;
  T block[kBlock];
  const Comparison compared =
      mix(n, by_omega_, numbers, by_sent_omega_, sent + mixed_,
          static_cast<T>(options_.weight),
          mixed == nullptr ? nullptr : mixed + mixed_,
          past_cache ? block : staged + mixed_);
  if (past_cache) {
    StreamCopyForCpu()(n * sizeof(T), reinterpret_cast<const char*>(block),
                       reinterpret_cast<char*>(staged + mixed_));
  }
  // A sum of floats is finite if they are; one of doubles may overflow.
  if (!std::isfinite(compared.sum_a) && !kernels.all_finite(n, numbers)) {
    return false;
  }
  compared_.squared_distance += compared.squared_distance;
  compared_.sum_a += compared.sum_a;
  compared_.sum_b += compared.sum_b;
  mixed_ += n;
  return true;
}

absl::StatusOr<uint64_t> MixingSink::Finish() {
  const int64_t number = SizeOf(dtype_);
  if (mixed_ < elements_) {
    return absl::InvalidArgumentError(
        absl::StrCat("the transfer ended early, at byte ",
                     mixed_ * number + waiting_, " of ", elements_ * number));
  }
  options_ = {};
  window_ = {};
  return mixed_ * number;
}

}  // namespace parley
