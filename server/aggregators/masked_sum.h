// The sum of the clients' masked payloads, and the removal of its masks.
#ifndef PARLEY_SERVER_AGGREGATORS_MASKED_SUM_H_
#define PARLEY_SERVER_AGGREGATORS_MASKED_SUM_H_

#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/privacy/fixed_point.h"
#include "common/privacy/shamir.h"
#include "common/privacy/tally.h"
#include "parley/v1/journal.pb.h"

namespace parley {

// It holds one vector of integers for each payload, whatever the number of
// clients. MaskedAggregators add to them. Thread-compatible.
class MaskedSum {
 public:
  explicit MaskedSum(SumLayout layout = {}) : layout_(std::move(layout)) {}

  const SumLayout& layout() const { return layout_; }

  // Returns the sums of the first `count` payloads, to be stored or loaded.
  absl::Span<ParameterVector> payloads(size_t count);

  // Removes the masks from the payloads that `sum` lists, and returns its tally
  // without them. Returns DataLoss if they do not cancel.
  absl::StatusOr<Tally> Open(const v1::SealedSum& sum,
                             const std::vector<KeyShares>& shares);

 private:
  const SumLayout layout_;
  std::vector<ParameterVector> sums_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_MASKED_SUM_H_
