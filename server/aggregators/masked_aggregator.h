// Aggregates one payload of a secure sum.
#ifndef PARLEY_SERVER_AGGREGATORS_MASKED_AGGREGATOR_H_
#define PARLEY_SERVER_AGGREGATORS_MASKED_AGGREGATOR_H_

#include <cstddef>

#include "common/base/executor.h"
#include "server/aggregators/aggregator.h"
#include "server/aggregators/masked_sum.h"

namespace parley {

// Context::factors has at most so many factors: two groups of two payloads. Any
// further numbers are added to the model's buffers, in their order.
inline constexpr size_t kMaxSumFactors = 4;

// Adds the clients' masked integers to one payload of a MaskedSum, which must
// be opened before Report. Clients have weighted their updates themselves.
class MaskedAggregator final : public Aggregator {
 public:
  // Borrows the pointers, of which the last two may be null. With the model's
  // `fragment`, Report warns of a tensor whose update is lost in the rounding.
  MaskedAggregator(MaskedSum* sum, size_t payload, Executor* executor,
                   const Fragment* fragment = nullptr)
      : sum_(*sum),
        payload_(payload),
        executor_(executor),
        fragment_(fragment) {}

  void Accumulate(const Contribution& contribution) override;
  bool settles() const override { return true; }
  // Multiplies the integers by the factor of their group. `context.factors` has
  // those of all payloads in turn. Tensors that are not summed are skipped. It
  // never fails, and needs no contribution if the sum was loaded from a file.
  absl::Status Report(const Context& context, Sink sink) override;
  void Reset() override { empty_ = true; }

 private:
  ParameterVector& integers() { return sum_.payloads(payload_ + 1).back(); }
  std::string FindLostPrecision(const Context& context);

  MaskedSum& sum_;
  const size_t payload_;
  Executor* const executor_;
  const Fragment* const fragment_;
  bool empty_ = true;  // The next contribution overwrites the integers.
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_MASKED_AGGREGATOR_H_
