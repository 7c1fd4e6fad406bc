// What the answers of a round's phases amount to.
#ifndef PARLEY_SERVER_ALGORITHMS_TOTALS_H_
#define PARLEY_SERVER_ALGORITHMS_TOTALS_H_

#include <map>
#include <string>

#include "parley/v1/journal.pb.h"

namespace parley {

// Returns the total of a phase whose answers are known only together, or null.
const v1::TaskOutcome* TotalOf(const v1::RoundCommitted& round,
                               v1::TaskKind kind);

// Returns the weighted mean of each scalar over the clients that sent it.
std::map<std::string, double> WeightedMeans(const v1::RoundCommitted& round,
                                            v1::TaskKind kind);

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_TOTALS_H_
