// The sum of the clients' masked payloads, and the removal of its masks.
#ifndef PARLEY_SERVER_AGGREGATORS_MASKED_SUM_H_
#define PARLEY_SERVER_AGGREGATORS_MASKED_SUM_H_

#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/features/fragments.h"
#include "common/privacy/fixed_point.h"
#include "common/privacy/shamir.h"
#include "common/privacy/tally.h"
#include "parley/v1/journal.pb.h"

namespace parley {

// It holds one vector of integers for each payload, whatever the number of
// clients. MaskedAggregators add to them. Thread-compatible.
class MaskedSum {
 public:
  // With `fragments`, it sums one of them at a time.
  explicit MaskedSum(SumLayout layout = {},
                     std::vector<Fragment> fragments = {})
      : whole_(layout),
        fragments_(std::move(fragments)),
        layout_(std::move(layout)) {}

  // Turns to the fragment that `round` updates. If that is another one, the
  // sums are unspecified.
  void SelectRound(int64_t round);

  const SumLayout& layout() const { return layout_; }

  // Returns the sums of the first `count` payloads, to be stored or loaded.
  absl::Span<ParameterVector> payloads(size_t count);

  // Removes the masks from the payloads that `sum` lists, and returns its tally
  // without them. Returns DataLoss if they do not cancel.
  absl::StatusOr<Tally> Open(const v1::SealedSum& sum,
                             const std::vector<KeyShares>& shares);

 private:
  const SumLayout whole_;
  const std::vector<Fragment> fragments_;
  SumLayout layout_;
  std::vector<ParameterVector> sums_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_MASKED_SUM_H_
