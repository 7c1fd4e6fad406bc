#include "server/aggregators/masked_sum.h"

#include <algorithm>
#include <cstring>

#include "common/base/status_macros.h"
#include "common/features/pooled_answer.h"
#include "common/privacy/masks.h"

namespace parley {

absl::Span<ParameterVector> MaskedSum::payloads(size_t count) {
  while (sums_.size() < count) {
    sums_.emplace_back(layout_.dtype, layout_.elements);
  }
  return absl::MakeSpan(sums_).first(count);
}

void MaskedSum::Add(size_t payload, const char* integers) {
  ParameterVector& sum = payloads(payload + 1).back();
  if (payload < used_) {
    AddIntegers(layout_.dtype, layout_.elements, integers, sum.data());
  } else {
    std::copy_n(integers, sum.bytes(), sum.data());
    used_ = payload + 1;
  }
}

absl::StatusOr<Tally> MaskedSum::Open(const v1::SealedSum& sum,
                                      const std::vector<KeyShares>& shares) {
  PARLEY_ASSIGN_OR_RETURN(const Masks masks, Masks::Removing(sum, shares));
  PARLEY_ASSIGN_OR_RETURN(Tally tally, Tally::FromProto(sum.tally()));
  masks.Apply(tally);
  if (tally.Counts(kClientsEntry) !=
      std::vector<int64_t>{sum.survivors_size(), 0}) {
    return absl::DataLossError(
        "the clients' masks do not cancel; a client has sent wrong numbers");
  }
  for (int i = 0; i < sum.payloads_size(); ++i) {
    masks.Apply(sum.payloads(i), payloads(i + 1).back(), layout_.elements);
  }
  return tally;
}

void MaskedSum::Report(
    size_t payload, absl::Span<const double> factors, Executor* executor,
    absl::FunctionRef<void(int64_t, absl::Span<double>)> take) const {
  constexpr int64_t kBlock = 2048;
  for (const SumLayout::Range& range : layout_.ranges) {
    if (range.group == SumLayout::kUnsummed) continue;
    const double factor = factors.at(payload * layout_.groups + range.group);
    ParallelFor(
        executor, range.end - range.begin, kBlock,
        [&](int64_t from, int64_t to) {
          double block[kBlock];
          for (int64_t at = from; at < to; at += kBlock) {
            const auto mean = absl::MakeSpan(block, std::min(kBlock, to - at));
            FromIntegers(sums_[payload], range.begin + at, factor, mean);
            take(range.begin + at, mean);
          }
        });
  }
}

}  // namespace parley
