// Aggregates one payload of a secure sum.
#ifndef PARLEY_SERVER_AGGREGATORS_MASKED_AGGREGATOR_H_
#define PARLEY_SERVER_AGGREGATORS_MASKED_AGGREGATOR_H_

#include <cstddef>

#include "common/base/executor.h"
#include "server/aggregators/aggregator.h"
#include "server/aggregators/masked_sum.h"

namespace parley {

// Adds the clients' masked integers to one payload of a MaskedSum, which must
// be opened before Report. Clients have weighted their updates themselves.
class MaskedAggregator final : public Aggregator {
 public:
  // Borrows `sum` and `executor`; the latter may be null.
  MaskedAggregator(MaskedSum* sum, size_t payload, Executor* executor)
      : sum_(*sum), payload_(payload), executor_(executor) {}

  void Accumulate(const Contribution& contribution) override;
  bool settles() const override { return true; }
  // Multiplies the integers by the factor of their group. `context.factors` has
  // those of all payloads in turn. Tensors that are not summed are skipped. It
  // never fails, and needs no contribution if the sum was loaded from a file.
  absl::Status Report(const Context& context, Sink sink) override;
  void Reset() override { empty_ = true; }

 private:
  ParameterVector& integers() { return sum_.payloads(payload_ + 1).back(); }

  MaskedSum& sum_;
  const size_t payload_;
  Executor* const executor_;
  bool empty_ = true;  // The next contribution overwrites the integers.
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_MASKED_AGGREGATOR_H_
