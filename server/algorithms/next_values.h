// Values that one round's updates determine for the next round's tasks.
#ifndef PARLEY_SERVER_ALGORITHMS_NEXT_VALUES_H_
#define PARLEY_SERVER_ALGORITHMS_NEXT_VALUES_H_

#include <map>
#include <string>

#include "parley/v1/journal.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Holds kLogLoss with local.step_size.loss_normalised, and otherwise the common
// steps and the classes' shares once they are known. The functions are pure, so
// resumed and replayed runs agree.
using NextValues = std::map<std::string, double>;

// Returns the values for the first round, which assume a loss of 1.
NextValues FirstValues(const v1::RunConfig& config);

// Returns the values after `round`, or `before` if no update counted.
NextValues NextValuesOf(const v1::RunConfig& config,
                        const v1::RoundCommitted& round,
                        const NextValues& before);

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_NEXT_VALUES_H_
