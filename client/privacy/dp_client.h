// A client's side of the differential privacy of one run: it clips and noises
// whatever leaves the client, and charges it before it is sent.
#ifndef PARLEY_CLIENT_PRIVACY_DP_CLIENT_H_
#define PARLEY_CLIENT_PRIVACY_DP_CLIENT_H_

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/privacy/privacy_setup.h"
#include "client/tasks/task_handler.h"
#include "common/privacy/noise.h"
#include "common/privacy/tally.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The exact answer to one question of a survey.
struct SurveyCounts {
  std::string question;  // As the task has it.
  // It has only counts, in units of 1 / kCountScale. One protected unit changes
  // all of them together by a norm of at most `clip_norm` whole counts.
  Tally counts;
  double clip_norm = 1;
  double share = 1;  // Of the survey's budget (see SurveyBudget).
};

// It outlives changes of the run's configuration and restarts of the
// coordinator. Refusals by the site's budget have kOverLimitMark.
// Thread-compatible.
class DpClient {
 public:
  static absl::StatusOr<std::unique_ptr<DpClient>> Create(PrivacySetup setup);

  // Call it before the other methods. `trainer` is null for a survey. Returns
  // an error if the trainer cannot protect the run's unit, or if the site's
  // budget does not cover the run.
  absl::Status Configure(const v1::RunConfig& config, Trainer* trainer);

  // Answers a task in place of `handler`, which it may call.
  absl::StatusOr<TaskOutput> Answer(TaskHandler handler, TaskInput& input,
                                    const NoiseSharing& sharing);

  // Returns the counts with noise.
  absl::StatusOr<Tally> Release(SurveyCounts exact,
                                const NoiseSharing& sharing);
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PRIVACY_DP_CLIENT_H_
