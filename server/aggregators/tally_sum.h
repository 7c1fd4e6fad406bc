// The exact sum of the answers' tallies.
#ifndef PARLEY_SERVER_AGGREGATORS_TALLY_SUM_H_
#define PARLEY_SERVER_AGGREGATORS_TALLY_SUM_H_

#include <optional>

#include "common/privacy/tally.h"
#include "server/aggregators/aggregator.h"

namespace parley {

// The sum has the entries that all answers have, and does not depend on their
// order. It is empty without answers.
class TallySum final : public Aggregator<const Tally&> {
 public:
  absl::Status Accumulate(const Contribution& contribution) override;
  void Add(Tally tally);
  void Merge(Aggregator& other) override;
  void Report(absl::FunctionRef<void(const Tally&)> take) override;

 private:
  std::optional<Tally> sum_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_TALLY_SUM_H_
