// Converts a client's answer to the numbers that a secure sum adds up, and
// their sum to one answer of all clients together.
#ifndef PARLEY_COMMON_FEATURES_POOLED_ANSWER_H_
#define PARLEY_COMMON_FEATURES_POOLED_ANSWER_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "common/model/parameters.h"
#include "common/privacy/fixed_point.h"
#include "common/privacy/tally.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The purpose of a sum that only finds the scales for a sum of updates.
inline constexpr char kRangePurpose[] = "range";

// Entries of the tally besides those of TallyOfAnswer.
inline constexpr char kClientsEntry[] = "clients";  // The counts {1, 0}.
inline constexpr char kClippedEntry[] = "clipped";  // 1 if it scaled down.
inline constexpr char kUnitEntry[] = "unit";        // Of a fixed grid.
inline constexpr char kRemaindersEntry[] = "remainders";
inline constexpr char kNormsEntry[] = "norms";  // An UpdateSize.
std::string ExponentsEntry(int scale);          // Of CountExponent.

// Buffers have a group of their own, because they change on another scale than
// the learned parameters. COPY tensors are not summed.
SumLayout SumLayoutOf(const v1::RunConfig& config, const ParameterSpec& spec);

// Returns the ranges of the learned parameters, or those of all other tensors.
std::vector<ElementRange> RangesOf(const SumLayout& layout, bool learned);

// Covers the answer's weight, scalars, measures, lost state and tally. Nothing
// else of it leaves the client. Returns InvalidArgument if the coordinator
// would refuse the answer. `own` has further entries of its tally.
absl::StatusOr<Tally> TallyOfAnswer(const v1::RunConfig& config,
                                    const v1::UpdateReady& answer,
                                    Tally own = {});

// Returns the total weight, the weighted means of the scalars that all clients
// have, and the other sums. Returns InvalidArgument if `sum` is malformed.
// The task's own tally goes into `own` instead of the answer.
absl::StatusOr<v1::UpdateReady> AnswerOfTally(const v1::RunConfig& config,
                                              Tally sum, int32_t clients,
                                              Tally& own);

// Returns the entry of such a tally of which a follow-up sum has only the
// lowest Task.sum_bytes bytes, or null.
Tally::Entry* FindNarrowEntry(const v1::Task& task, Tally& tally);

// Returns DataLoss unless the unmasked sum counts so many clients.
absl::Status CheckUnmasked(const Tally& sum, int32_t clients);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_POOLED_ANSWER_H_
