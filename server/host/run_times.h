// When a run was submitted and when it ended, as its folder records it.
#ifndef PARLEY_SERVER_HOST_RUN_TIMES_H_
#define PARLEY_SERVER_HOST_RUN_TIMES_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"

namespace parley {

inline constexpr char kSubmitTimeFile[] = "submit_time";

// Times are in seconds since 1970.
absl::Status WriteSubmitTime(const std::string& folder, int64_t time);

// Both return 0 if the folder does not say, as in runs of earlier releases.
int64_t ReadSubmitTime(const std::string& folder);
int64_t ReadEndTime(const std::string& folder);

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_RUN_TIMES_H_
