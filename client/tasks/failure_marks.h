// Marks on a task's error that tell the session how to report it.
#ifndef PARLEY_CLIENT_TASKS_FAILURE_MARKS_H_
#define PARLEY_CLIENT_TASKS_FAILURE_MARKS_H_

#include "absl/status/status.h"
#include "absl/strings/cord.h"

namespace parley {

// The task exceeds a limit of the site. The client leaves after two in a row.
inline constexpr char kOverLimitMark[] = "parley/over-limit";
// As TaskFailed.keys_lost.
inline constexpr char kKeysLostMark[] = "parley/keys-lost";
// The text depends on no data. With privacy.dp, the coordinator is told only
// texts that have this mark or one of the two above.
inline constexpr char kPublicMark[] = "parley/public";
// As TaskFailed.model_missing.
inline constexpr char kModelMissingMark[] = "parley/model-missing";
// The text states the local steps, which may reveal the number of rows.
inline constexpr char kStepsMark[] = "parley/steps";

inline absl::Status Marked(absl::Status status, const char* mark) {
  status.SetPayload(mark, absl::Cord());
  return status;
}

inline bool HasMark(const absl::Status& status, const char* mark) {
  return status.GetPayload(mark).has_value();
}

// Returns the error for a request that does not fit the run.
inline absl::Status InvalidRequest(absl::string_view message) {
  return Marked(absl::InvalidArgumentError(message), kPublicMark);
}

}  // namespace parley

#endif  // PARLEY_CLIENT_TASKS_FAILURE_MARKS_H_
