// Aggregates floating-point tensors as a Strategy prescribes.
#ifndef PARLEY_SERVER_AGGREGATORS_STRATEGY_AGGREGATOR_H_
#define PARLEY_SERVER_AGGREGATORS_STRATEGY_AGGREGATOR_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/types/span.h"
#include "common/base/executor.h"
#include "common/config/model_options.h"
#include "common/model/parameters.h"
#include "server/aggregators/aggregator.h"
#include "server/strategies/strategy.h"

namespace parley {

// Holds at most one float64 array of the model's size, which it keeps between
// rounds. Each element's terms are added in the order accumulated. It borrows
// the strategy and the executor.
//
// Tensors of rule COPY take the value of the first update, whatever the
// strategy. They count for no norm or distance, and are never scaled.
class StrategyAggregator final : public Aggregator {
 public:
  // `spec` has no LOCAL tensors. If `executor` is null, no threads are used.
  // `buffers` are as SharedBuffersOf returns them. If `max_norm` is not 0,
  // longer updates are scaled down to it before the strategy sees them.
  StrategyAggregator(const Strategy* strategy, const ParameterSpec& spec,
                     Executor* executor,
                     absl::Span<const ElementRange> buffers = {},
                     double max_norm = 0);

  // Returns min(1, max_norm / norm), as in Sun et al. 2019, "Can You Really
  // Backdoor Federated Learning?". The norm includes buffers. If its square
  // overflows, returns 0.
  double BoundingScale(const UpdateView& update) const;

  void Accumulate(const Contribution& contribution) override;
  bool settles() const override { return strategy_->combiner() == nullptr; }
  void Settle() override;
  // Never fails, and does not use `context`.
  absl::Status Report(const Context& context, Sink sink) override;
  void Reset() override;

 private:
  // Neighbouring tensors of one rule. Kernels may round the ends of an array
  // differently from its middle, so work is split at fixed places within a
  // segment, never across two.
  struct Segment {
    MergeRule rule;
    int64_t begin, end;
    bool weighted;  // The strategy's Weighting applies to it.
  };

  // Adds the update to the weighting, and returns it with its factor there.
  UpdateView Weigh(const v1::UpdateReady& answer, UpdateView update);
  // Starts the next round. The sum must be zero.
  void Restart();

  // Adds the pending updates' elements [begin, end), which lie in the segment,
  // to x[0..end-begin).
  void Fold(const Segment& segment, int64_t begin, int64_t end,
            double* x) const;
  bool settled() const {
    return count_ > static_cast<int64_t>(pending_.size());
  }
  double* sum();
  // Calls f for blocks of the segment that fit the cache, in parallel.
  void ForBlocks(const Segment& segment,
                 absl::FunctionRef<void(int64_t begin, int64_t end)> f) const;

  const Strategy* const strategy_;
  Executor* const executor_;
  const int64_t elements_;
  const double max_norm_;
  std::vector<Segment> segments_;
  UpdateGeometry averaged_;  // Of all but the COPY tensors.
  UpdateGeometry learned_;   // Of the weighted segments.

  // Allocated on demand; all zero while no update is settled.
  std::optional<ParameterVector> sum_;
  double weight_ = 0;
  int64_t count_ = 0;
  std::vector<UpdateView> pending_;  // accumulated, not settled
  UpdateView first_;                 // Unscaled; valid while it is pending.
  std::unique_ptr<Weighting> weighting_;  // May be null.
  std::vector<UpdateView> weighted_;      // `pending_` with its factors.
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_STRATEGY_AGGREGATOR_H_
