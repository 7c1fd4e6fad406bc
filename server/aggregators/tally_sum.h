// The exact sum of the answers' tallies.
#ifndef PARLEY_SERVER_AGGREGATORS_TALLY_SUM_H_
#define PARLEY_SERVER_AGGREGATORS_TALLY_SUM_H_

#include <optional>

#include "common/privacy/tally.h"
#include "server/aggregators/accumulator.h"

namespace parley {

// The sum has the entries that all answers have, and does not depend on their
// order. It is empty without answers.
class TallySum final : public Accumulator {
 public:
  absl::Status Accumulate(const v1::UpdateReady& answer) override;
  void Add(Tally tally);
  // Returns the sum, and starts over.
  Tally Take();

 private:
  std::optional<Tally> sum_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_TALLY_SUM_H_
