// What clients hear when a run ends.
#ifndef PARLEY_SERVER_RUN_FAREWELL_H_
#define PARLEY_SERVER_RUN_FAREWELL_H_

#include <string>

#include "absl/time/time.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Clients look for the next coordinator of a run for so long, unless they were
// given another limit.
inline constexpr absl::Duration kResumeWithin = absl::Minutes(10);

// A coordinator that ends with its run waits for so long for clients that are
// away, to tell them. They dial at least every 15 s.
inline constexpr absl::Duration kLinger = absl::Seconds(20);

// `state` is how the run ended; `resumes`: it was stopped only to be taken up
// again.
v1::Goodbye FarewellOf(v1::RunState state, const std::string& reason,
                       bool resumes);

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_FAREWELL_H_
