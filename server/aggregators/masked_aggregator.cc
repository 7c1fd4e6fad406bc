#include "server/aggregators/masked_aggregator.h"

#include <algorithm>
#include <utility>

#include "common/privacy/masks.h"

namespace parley {

void MaskedAggregator::Accumulate(const Contribution& contribution) {
  ParameterVector& sum = integers();
  if (std::exchange(empty_, false)) {
    std::copy_n(contribution.data, sum.bytes(), sum.data());
  } else {
    AddIntegers(sum_.layout().dtype, sum_.layout().elements, contribution.data,
                sum.data());
  }
}

absl::Status MaskedAggregator::Report(const Context& context, Sink sink) {
  constexpr int64_t kBlock = 2048;
  const SumLayout& layout = sum_.layout();
  const ParameterVector& sum = integers();
  for (const SumLayout::Range& range : layout.ranges) {
    if (range.group == SumLayout::kUnsummed) continue;
    const double factor =
        context.factors.at(payload_ * layout.groups + range.group);
    ParallelFor(executor_, range.end - range.begin, kBlock,
                [&](int64_t from, int64_t to) {
                  double block[kBlock];
                  for (int64_t at = from; at < to; at += kBlock) {
                    const auto mean =
                        absl::MakeSpan(block, std::min(kBlock, to - at));
                    FromIntegers(sum, range.begin + at, factor, mean);
                    sink(MergeRule::kMean, range.begin + at, mean);
                  }
                });
  }
  Reset();
  return absl::OkStatus();
}

}  // namespace parley
