#include "server/aggregators/tally_sum.h"

#include <utility>

#include "common/base/status_macros.h"

namespace parley {

absl::Status TallySum::Accumulate(const v1::UpdateReady& answer) {
  if (sum_) return sum_->Add(answer.tally());
  PARLEY_ASSIGN_OR_RETURN(sum_, Tally::FromProto(answer.tally()));
  return absl::OkStatus();
}

void TallySum::Add(Tally tally) {
  if (sum_) {
    sum_->Add(tally);
  } else {
    sum_ = std::move(tally);
  }
}

Tally TallySum::Take() { return std::exchange(sum_, {}).value_or(Tally()); }

}  // namespace parley
