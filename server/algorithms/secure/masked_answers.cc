#include "server/algorithms/secure/masked_answers.h"

#include <algorithm>
#include <utility>

#include "common/base/status_macros.h"
#include "common/features/pooled_answer.h"
#include "common/privacy/crypto.h"

namespace parley {

absl::Status MaskedAnswers::Take(const v1::UpdateReady& answer) {
  // The tallies of all updates are kept until the phase ends.
  constexpr size_t kMaxUpdateTallyBytes = 512 << 10;
  const bool uploads = !answer.payloads().empty();
  const std::string& binding = answer.secure().binding();
  PARLEY_ASSIGN_OR_RETURN(Tally tally, Tally::FromProto(answer.tally()));
  if (binding.size() != kKeyBytes || tally.Counts(kClientsEntry).size() != 2 ||
      (uploads && answer.tally().ByteSizeLong() > kMaxUpdateTallyBytes)) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): the response is "
        "not masked for the secure sum");
  }
  if (!binding_.empty() && binding != binding_) {
    return absl::InvalidArgumentError(
        "the client has masked its response for another model or other "
        "settings than the first client; use the same Parley version at all "
        "sites");
  }
  binding_ = binding;
  if (uploads) {
    uploading_[answer.task().client()] = std::move(tally);
  } else {
    Count(std::move(tally));
  }
  return absl::OkStatus();
}

void MaskedAnswers::Count(Tally tally) {
  most_entries_ = std::max(most_entries_, tally.entries().size());
  sum_.Add(std::move(tally));
}

bool MaskedAnswers::Seal(absl::Span<const std::string> survivors,
                         v1::SealedSum& sum) {
  for (const std::string& name : survivors) {
    if (auto node = uploading_.extract(name)) Count(std::move(node.mapped()));
  }
  sum.set_binding(binding_);
  *sum.mutable_tally() = sum_.Take().ToProto();
  return std::cmp_equal(sum.tally().entries_size(), most_entries_);
}

}  // namespace parley
