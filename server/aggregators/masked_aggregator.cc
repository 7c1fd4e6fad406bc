#include "server/aggregators/masked_aggregator.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <utility>

#include "absl/strings/str_format.h"
#include "common/privacy/masks.h"

namespace parley {
namespace {

// An update of at most so many steps of the scale has under two digits.
constexpr double kFewSteps = 32;

// Returns the largest magnitude among some integers, or any above kFewSteps.
double MostSteps(const ParameterVector& integers, int64_t begin, int64_t end) {
  double most = 0;
  for (double steps = 0; begin < end && most <= kFewSteps; ++begin) {
    FromIntegers(integers, begin, 1, {&steps, 1});
    most = std::max(most, std::abs(steps));
  }
  return most;
}

}  // namespace

std::string MaskedAggregator::FindLostPrecision(const Context& context) {
  // A step may be this share of a tensor's size, which counts as at least
  // kSmall. A buffer that has not moved at all is probably a constant.
  constexpr double kShare = 1e-5, kShareOfConstant = 1e-2, kSmall = 0.1;
  const SumLayout& layout = sum_.layout();
  const ParameterSpec& spec = fragment_->spec;
  auto range = layout.ranges.begin();
  for (size_t i = 0; i < spec.tensors().size(); ++i) {
    const int64_t begin = spec.offset(i),
                  end = begin + spec.tensors()[i].elements();
    if (begin == end) continue;
    while (range->end <= begin) ++range;
    if (range->group == SumLayout::kUnsummed) continue;
    if (range->group == 1 && context.factors.size() > kMaxSumFactors) continue;
    const double step = context.factors.at(range->group);
    if (step <= kShare * kSmall) continue;
    const double steps = MostSteps(integers(), begin, end);
    if (steps > kFewSteps) continue;
    const SumLayout tensor = {
        .dtype = layout.dtype,
        .ranges = {{fragment_->begin + begin, fragment_->begin + end, 0}}};
    const double size = std::max(kSmall, LargestIn(tensor, 0, *context.values));
    if (step <=
        size * (steps == 0 && range->group > 0 ? kShareOfConstant : kShare))
      continue;
    return absl::StrFormat(
        "In round %d, the secure sum rounded the update of %s to multiples of "
        "%.1g, so that little or "
        "nothing of it remained. It shares a scale with a tensor that changes "
        "far more. Standardize "
        "the inputs, keep large counters out of the model%s.",
        context.round, spec.tensors()[i].name, step,
        layout.dtype == DType::kFloat32 ? ", or set precision: FLOAT64"
                                        : ", or omit the secure sum");
  }
  return "";
}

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
  if (fragment_ != nullptr && context.warning != nullptr &&
      context.warning->empty())
    *context.warning = FindLostPrecision(context);
  absl::Span<const double> remainders;
  if (payload_ == 0 && context.factors.size() > kMaxSumFactors) {
    remainders = context.factors.subspan(kMaxSumFactors);
  }
  for (const SumLayout::Range& range : layout.ranges) {
    if (range.group == SumLayout::kUnsummed) continue;
    const auto added =
        remainders.subspan(0, range.group == 1 ? range.end - range.begin : 0);
    remainders.remove_prefix(added.size());
    const double factor =
        context.factors.at(payload_ * layout.groups + range.group);
    ParallelFor(
        executor_, range.end - range.begin, kBlock,
        [&](int64_t from, int64_t to) {
          double block[kBlock];
          for (int64_t at = from; at < to; at += kBlock) {
            const auto mean = absl::MakeSpan(block, std::min(kBlock, to - at));
            FromIntegers(sum, range.begin + at, factor, mean);
            for (size_t i = 0; i < mean.size() && at + i < added.size(); ++i) {
              mean[i] += added[at + i];
            }
            sink(MergeRule::kMean, range.begin + at, mean);
          }
        });
  }
  Reset();
  return absl::OkStatus();
}

}  // namespace parley
