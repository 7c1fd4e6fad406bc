// The names that the clients of a local run have, in processes and simulated,
// and which of them the run asks for.
#ifndef PARLEY_TOOLS_SIM_CLIENT_NAME_H_
#define PARLEY_TOOLS_SIM_CLIENT_NAME_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "parley/v1/run.pb.h"

namespace parley {

// "client-0003", with more digits where `clients` has them, so that names sort
// like numbers. `index` from 0.
std::string ClientNameOf(int64_t index, int64_t clients);

// Of `clients` that are started here, the indices of those that take part.
// InvalidArgument: fewer than the run waits for, which nobody else would join.
absl::StatusOr<std::vector<int64_t>> AskedHere(const v1::RunConfig& config,
                                               int64_t clients);

// Returns whether whoever starts this many clients has to set cohort.expected,
// so that the order in which they connect does not decide the first rounds.
bool ShouldExpect(const v1::RunConfig& config, int64_t clients);

}  // namespace parley

#endif  // PARLEY_TOOLS_SIM_CLIENT_NAME_H_
