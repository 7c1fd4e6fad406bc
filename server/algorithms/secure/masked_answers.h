// Validates the masked answers of one phase, and adds up their tallies.
#ifndef PARLEY_SERVER_ALGORITHMS_SECURE_MASKED_ANSWERS_H_
#define PARLEY_SERVER_ALGORITHMS_SECURE_MASKED_ANSWERS_H_

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "parley/v1/journal.pb.h"
#include "server/aggregators/tally_sum.h"

namespace parley {

// Not thread-safe.
class MaskedAnswers {
 public:
  // Returns InvalidArgument and changes nothing if the answer is malformed or
  // was masked for another model. An answer without payloads counts at once.
  absl::Status Take(const v1::UpdateReady& answer);

  // Sets the sum's binding and tally. Returns false if some entries are left
  // out, because only some of the survivors have them.
  bool Seal(absl::Span<const std::string> survivors, v1::SealedSum& sum);

  // Returns the sum of all answers to the follow-up sum `task`, or DataLoss if
  // their masks do not cancel.
  absl::StatusOr<Tally> OpenFollowUp(const v1::Task& task, int32_t clients);

 private:
  std::string binding_;
  TallySum sum_;
  size_t most_entries_ = 0;
  std::map<std::string, Tally> uploading_;  // By client.
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_SECURE_MASKED_ANSWERS_H_
