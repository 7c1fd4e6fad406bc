#include "server/aggregators/masked_sum.h"

#include "common/base/status_macros.h"
#include "common/features/pooled_answer.h"
#include "common/privacy/masks.h"

namespace parley {

void MaskedSum::SelectRound(int64_t round) {
  if (fragments_.size() <= 1) return;
  const Fragment& fragment = ForRound(fragments_, round);
  if (fragment.spec.elements() != layout_.elements) sums_.clear();
  layout_ = fragment.Restrict(whole_);
}

absl::Span<ParameterVector> MaskedSum::payloads(size_t count) {
  while (sums_.size() < count) {
    sums_.emplace_back(layout_.dtype, layout_.elements);
  }
  return absl::MakeSpan(sums_).first(count);
}

absl::StatusOr<Tally> MaskedSum::Open(const v1::SealedSum& sum,
                                      const std::vector<KeyShares>& shares) {
  PARLEY_ASSIGN_OR_RETURN(const Masks masks, Masks::Removing(sum, shares));
  PARLEY_ASSIGN_OR_RETURN(Tally tally, Tally::FromProto(sum.tally()));
  masks.Apply(tally);
  PARLEY_RETURN_IF_ERROR(CheckUnmasked(tally, sum.survivors_size()));
  for (int i = 0; i < sum.payloads_size(); ++i) {
    masks.Apply(sum.payloads(i), payloads(i + 1).back(), layout_.elements);
  }
  return tally;
}

}  // namespace parley
