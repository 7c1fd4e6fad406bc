// Values that one round's updates determine for the next round's tasks.
#ifndef PARLEY_SERVER_ALGORITHMS_NEXT_VALUES_H_
#define PARLEY_SERVER_ALGORITHMS_NEXT_VALUES_H_

#include <map>
#include <optional>
#include <string>

#include "parley/v1/journal.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The logarithm of the training loss at a round's model. If a task has this
// value, its update must report it as a scalar.
inline constexpr char kLogLoss[] = "log_loss";

// Returns log Σ p_i·exp(l_i) over the counted updates, or nullopt if none
// reported kLogLoss. The p_i are the normalized weights, or equal if `uniform`.
std::optional<double> LogLossOf(const v1::RoundCommitted& round, bool uniform);

// Holds kLogLoss if local.step_size.loss_normalised is set, and otherwise
// nothing. The functions are pure, so resumed and replayed runs agree.
using NextValues = std::map<std::string, double>;

// Returns the values for the first round, which assume a loss of 1.
NextValues FirstValues(const v1::RunConfig& config);

// Returns the values after `round`, or `before` if no update counted.
NextValues NextValuesOf(const v1::RunConfig& config,
                        const v1::RoundCommitted& round,
                        const NextValues& before);

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_NEXT_VALUES_H_
