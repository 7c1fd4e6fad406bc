#include "server/aggregators/strategy_aggregator.h"

#include <algorithm>
#include <cmath>

#include "common/base/log.h"
#include "common/kernels/kernels.h"

namespace parley {
namespace {

// Elements that one thread works on at a time: their sums stay in the
// first-level cache.
constexpr int64_t kGrain = 2048;

// Memory gives four arrays side by side faster than one after another. False:
// the first four updates are not all there, or not all aligned float32.
bool FoldFourFloats(absl::Span<const UpdateView> updates, int64_t begin,
                    int64_t end, double* sum) {
  double factors[4];
  const float* numbers[4];
  if (updates.size() < 4) return false;
  for (size_t i = 0; i < 4; ++i) {
    const UpdateView& update = updates[i];
    if (update.encoding != v1::ENCODING_FLOAT32 ||
        reinterpret_cast<uintptr_t>(update.data) % alignof(float) != 0) {
      return false;
    }
    factors[i] = update.factor();
    numbers[i] = reinterpret_cast<const float*>(update.data) + begin;
  }
  KernelsFor<float>().fold_four(end - begin, factors, numbers, sum);
  return true;
}

}  // namespace

StrategyAggregator::StrategyAggregator(const Strategy* strategy,
                                       const ParameterSpec& spec,
                                       Executor* executor,
                                       absl::Span<const ElementRange> buffers,
                                       double max_norm)
    : strategy_(strategy),
      executor_(executor),
      elements_(spec.elements()),
      max_norm_(max_norm),
      averaged_(executor),
      learned_(executor),
      weighting_(strategy->NewWeighting()) {
  PARLEY_CHECK(weighting_ == nullptr || settles());
  for (size_t i = 0; i < spec.tensors().size(); ++i) {
    const TensorSpec& tensor = spec.tensors()[i];
    PARLEY_CHECK(tensor.merge != MergeRule::kLocal);
    const int64_t begin = spec.offset(i), end = begin + tensor.elements();
    const bool weighted =
        weighting_ != nullptr && tensor.merge == MergeRule::kMean &&
        std::ranges::none_of(buffers, [begin](const ElementRange& buffer) {
          return buffer.begin <= begin && begin < buffer.end;
        });
    if (!segments_.empty() && segments_.back().rule == tensor.merge &&
        segments_.back().weighted == weighted) {
      segments_.back().end = end;
    } else {
      segments_.push_back({tensor.merge, begin, end, weighted});
    }
  }
  for (const Segment& s : segments_) {
    if (s.rule == MergeRule::kMean) averaged_.AddElements(s.begin, s.end);
    if (s.weighted) learned_.AddElements(s.begin, s.end);
  }
}

double StrategyAggregator::BoundingScale(const UpdateView& update) const {
  if (max_norm_ == 0) return 1;
  const double norm = std::sqrt(averaged_.SquaredNorm(update));
  return norm > max_norm_ ? max_norm_ / norm : 1;
}

double* StrategyAggregator::sum() {
  if (!sum_) sum_.emplace(DType::kFloat64, elements_);
  return sum_->As<double>().data();
}

void StrategyAggregator::ForBlocks(
    const Segment& s, absl::FunctionRef<void(int64_t, int64_t)> f) const {
  ParallelFor(executor_, s.end - s.begin, kGrain,
              [&](int64_t from, int64_t to) {
                for (int64_t i = from; i < to; i += kGrain) {
                  f(s.begin + i, s.begin + std::min(i + kGrain, to));
                }
              });
}

void StrategyAggregator::Fold(const Segment& s, int64_t begin, int64_t end,
                              double* x) const {
  if (s.rule == MergeRule::kCopy) {
    if (!settled()) DecodeRange(first_, begin, end, x);
    return;
  }
  absl::Span<const UpdateView> left = s.weighted ? weighted_ : pending_;
  while (!left.empty()) {
    if (FoldFourFloats(left, begin, end, x)) {
      left.remove_prefix(4);
    } else {
      FoldRange(left[0], begin, end, left[0].factor(), x);
      left.remove_prefix(1);
    }
  }
}

UpdateView StrategyAggregator::Weigh(const v1::UpdateReady& answer,
                                     UpdateView update) {
  const Weighting::Term term =
      weighting_->Add(answer, [&] { return learned_.SquaredNorm(update); });
  if (term.rescale != 1 && count_ > 0) {
    Settle();
    double* const sums = sum();
    for (const Segment& s : segments_) {
      if (!s.weighted) continue;
      ForBlocks(s, [&](int64_t begin, int64_t end) {
        KernelsFor<double>().scale(end - begin, term.rescale, sums + begin);
      });
    }
  }
  update.weight = term.factor;
  return update;
}

void StrategyAggregator::Accumulate(const Contribution& contribution) {
  UpdateView update = ViewOf(contribution, *strategy_);
  if (count_ == 0) first_ = update;
  const double scale = BoundingScale(update);
  update.divisor = scale > 0 ? update.divisor / scale : INFINITY;
  if (weighting_ != nullptr) {
    const UpdateView weighted = Weigh(contribution.answer, update);
    weighted_.emplace_back(weighted).weight *= contribution.scale;
  }
  weight_ += update.weight;
  pending_.emplace_back(update).weight *= contribution.scale;
  ++count_;
}

void StrategyAggregator::Settle() {
  PARLEY_CHECK(settles());
  if (pending_.empty()) return;
  double* const sums = sum();
  for (const Segment& s : segments_) {
    ForBlocks(s, [&](int64_t begin, int64_t end) {
      Fold(s, begin, end, sums + begin);
    });
  }
  pending_.clear();
  weighted_.clear();
}

absl::Status StrategyAggregator::Report(const Context&, Sink sink) {
  PARLEY_CHECK(count_ > 0);
  const bool whole = settled() || !settles();  // needs the array of all
  double* const sums = whole ? sum() : nullptr;
  std::vector<UpdateView> selected;
  if (!settles()) {
    selected = pending_;
    strategy_->combiner()->Select(averaged_, selected);
    PARLEY_CHECK(!selected.empty());
  }
  for (const Segment& s : segments_) {
    const double divisor = s.weighted ? weighting_->Divisor() : weight_;
    const bool mean = s.rule == MergeRule::kMean;
    const bool combine = mean && !settles();
    if (combine) {
      strategy_->combiner()->Combine(selected, s.begin, s.end, executor_,
                                     sums + s.begin);
    }
    // One pass over memory: folded, divided, taken and cleared while in the
    // cache.
    ForBlocks(s, [&](int64_t begin, int64_t end) {
      const int64_t n = end - begin;
      double block[kGrain];
      double* const x = whole ? sums + begin : block;
      if (!whole) std::fill(x, x + n, 0.0);
      if (!combine) Fold(s, begin, end, x);
      if (mean && !combine) KernelsFor<double>().divide(n, divisor, x);
      sink(s.rule, begin, absl::MakeConstSpan(x, static_cast<size_t>(n)));
      if (whole) std::fill(x, x + n, 0.0);
    });
  }
  Restart();
  return absl::OkStatus();
}

void StrategyAggregator::Reset() {
  if (settled()) {
    absl::Span<double> sums = sum_->As<double>();
    std::fill(sums.begin(), sums.end(), 0.0);
  }
  Restart();
}

void StrategyAggregator::Restart() {
  weight_ = 0;
  count_ = 0;
  pending_.clear();
  weighted_.clear();
  weighting_ = strategy_->NewWeighting();
}

}  // namespace parley
