#include "server/aggregators/tally_sum.h"

#include <utility>

#include "common/base/status_macros.h"

namespace parley {

absl::Status TallySum::Accumulate(const Contribution& contribution) {
  PARLEY_ASSIGN_OR_RETURN(Tally tally,
                          Tally::FromProto(contribution.answer.tally()));
  Add(std::move(tally));
  return absl::OkStatus();
}

void TallySum::Add(Tally tally) {
  if (sum_) {
    sum_->Add(tally);
  } else {
    sum_ = std::move(tally);
  }
}

void TallySum::Merge(Aggregator& other) {
  if (auto theirs = std::exchange(static_cast<TallySum&>(other).sum_, {})) {
    Add(*std::move(theirs));
  }
}

void TallySum::Report(absl::FunctionRef<void(const Tally&)> take) {
  take(std::exchange(sum_, {}).value_or(Tally()));
}

}  // namespace parley
