#include "server/algorithms/secure/masked_answers.h"

#include <algorithm>
#include <utility>

#include "common/base/status_macros.h"
#include "common/features/pooled_answer.h"
#include "common/privacy/crypto.h"
#include "common/privacy/packed_numbers.h"

namespace parley {

absl::Status MaskedAnswers::Take(const v1::UpdateReady& answer) {
  // The tallies of all updates are kept until the phase ends.
  constexpr size_t kMaxUpdateTallyBytes = 512 << 10;
  const bool uploads = !answer.payloads().empty();
  const std::string& binding = answer.secure().binding();
  size_t bytes = answer.tally().ByteSizeLong();
  bool counts_clients = false;
  for (const v1::Tally::Entry& entry : answer.tally().entries()) {
    bytes += sizeof(uint64_t) * entry.count();
    counts_clients |= entry.name() == kClientsEntry && entry.width() == 1 &&
                      entry.words_size() == 2;
  }
  if (binding.size() != kKeyBytes || !counts_clients ||
      (uploads && bytes > kMaxUpdateTallyBytes)) {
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
  if (uploads) {
    PARLEY_ASSIGN_OR_RETURN(uploading_[answer.task().client()],
                            Tally::FromProto(answer.tally()));
  } else {
    PARLEY_RETURN_IF_ERROR(sum_.Accumulate(answer));
    most_entries_ =
        std::max<size_t>(most_entries_, answer.tally().entries_size());
  }
  binding_ = binding;
  return absl::OkStatus();
}

absl::StatusOr<Tally> MaskedAnswers::OpenFollowUp(const v1::Task& task,
                                                  int32_t clients) {
  Tally tally = sum_.Take();
  PARLEY_RETURN_IF_ERROR(CheckUnmasked(tally, clients));
  if (Tally::Entry* const entry = FindNarrowEntry(task, tally)) {
    SignExtend(absl::MakeSpan(entry->words), task.sum_bytes());
  }
  return tally;
}

bool MaskedAnswers::Seal(absl::Span<const std::string> survivors,
                         v1::SealedSum& sum) {
  for (const std::string& name : survivors) {
    auto node = uploading_.extract(name);
    if (!node) continue;
    most_entries_ = std::max(most_entries_, node.mapped().entries().size());
    sum_.Add(std::move(node.mapped()));
  }
  sum.set_binding(binding_);
  *sum.mutable_tally() = sum_.Take().ToProto();
  return std::cmp_equal(sum.tally().entries_size(), most_entries_);
}

}  // namespace parley
