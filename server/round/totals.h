// What the answers of a round's phases amount to.
#ifndef PARLEY_SERVER_ROUND_TOTALS_H_
#define PARLEY_SERVER_ROUND_TOTALS_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "parley/v1/journal.pb.h"

namespace parley {

// Returns the total of a phase whose answers are known only together, or null.
const v1::TaskOutcome* TotalOf(const v1::RoundCommitted& round,
                               v1::TaskKind kind);

// Returns the weighted mean of each scalar over the clients that sent it.
std::map<std::string, double> WeightedMeans(const v1::RoundCommitted& round,
                                            v1::TaskKind kind);

// Returns the round's kFinalLoss, if all clients that counted have told theirs.
std::optional<double> FinalLossOf(const v1::RoundCommitted& round);

// Returns whether an update of the round has reported steps or metrics.
bool ReportsTraining(const v1::RoundCommitted& round);

// The logarithm of the training loss at a round's model. If a task has this
// value, its update must report it as a scalar.
inline constexpr char kLogLoss[] = "log_loss";

// Returns log Σ p_i·exp(l_i) over the counted updates, or nullopt if none
// reported kLogLoss. The p_i are the normalized weights, or equal if `uniform`.
std::optional<double> LogLossOf(const v1::RoundCommitted& round, bool uniform);

// Returns the sorted names of the clients whose tasks of that kind have
// counted.
std::vector<std::string> CountedNames(const v1::RoundCommitted& round,
                                      v1::TaskKind kind);

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_TOTALS_H_
