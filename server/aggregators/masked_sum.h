// The sum of the clients' masked payloads, and the removal of its masks.
#ifndef PARLEY_SERVER_AGGREGATORS_MASKED_SUM_H_
#define PARLEY_SERVER_AGGREGATORS_MASKED_SUM_H_

#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/base/executor.h"
#include "common/privacy/fixed_point.h"
#include "common/privacy/shamir.h"
#include "common/privacy/tally.h"
#include "parley/v1/journal.pb.h"

namespace parley {

// It holds one vector of integers for each payload, whatever the number of
// clients. Thread-compatible.
class MaskedSum {
 public:
  explicit MaskedSum(SumLayout layout = {}) : layout_(std::move(layout)) {}

  // Adds one client's integers to the payload of that index.
  void Add(size_t payload, const char* integers);
  void Clear() { used_ = 0; }

  // Returns the sums of the first `count` payloads, to be stored or loaded.
  absl::Span<ParameterVector> payloads(size_t count);

  // Removes the masks from the payloads that `sum` lists, and returns its tally
  // without them. Returns DataLoss if they do not cancel.
  absl::StatusOr<Tally> Open(const v1::SealedSum& sum,
                             const std::vector<KeyShares>& shares);

  // Calls `take` in parallel for blocks of an opened payload. Its integers are
  // multiplied by the factor of their group, of which `factors` has those of
  // all payloads in turn. Tensors that are not summed are skipped.
  void Report(
      size_t payload, absl::Span<const double> factors, Executor* executor,
      absl::FunctionRef<void(int64_t begin, absl::Span<double>)> take) const;

 private:
  const SumLayout layout_;
  std::vector<ParameterVector> sums_;
  size_t used_ = 0;  // The sums from this one on have no terms yet.
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_MASKED_SUM_H_
