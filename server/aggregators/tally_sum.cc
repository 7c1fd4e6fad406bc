#include "server/aggregators/tally_sum.h"

#include <utility>

#include "common/base/status_macros.h"

namespace parley {

absl::Status TallySum::Accumulate(const v1::UpdateReady& answer) {
  PARLEY_ASSIGN_OR_RETURN(Tally tally, Tally::FromProto(answer.tally()));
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

Tally TallySum::Take() { return std::exchange(sum_, {}).value_or(Tally()); }

}  // namespace parley
