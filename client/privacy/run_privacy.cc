#include "client/privacy/run_privacy.h"

#include "absl/algorithm/container.h"
#include "common/base/status_macros.h"

namespace parley {

absl::StatusOr<PrivacyStages> RunPrivacy::StagesFor(const v1::RunConfig& config,
                                                    const PrivacySetup& setup) {
  // A session takes part in one run at a time.
  for (Run& run : runs_) {
    if (run.stages.dp && (run.name != setup.run || run.id != setup.run_id)) {
      run.stages.dp->ReleaseBudget();
    }
  }
  PrivacyStages wanted;
  const v1::Privacy& privacy = config.privacy();
  if (!privacy.has_secure_sum() && !privacy.has_dp()) return wanted;
  auto run = absl::c_find_if(runs_, [&setup](const Run& known) {
    return known.name == setup.run && known.id == setup.run_id &&
           known.surveys == setup.surveys;
  });
  if (run == runs_.end()) {
    constexpr size_t kKeptRuns = 4;
    if (runs_.size() == kKeptRuns) runs_.pop_front();
    run = runs_.insert(runs_.end(), {setup.run, setup.run_id, setup.surveys});
  }
  PrivacyStages& kept = run->stages;
  if (privacy.has_secure_sum()) {
    if (kept.secure == nullptr) {
      PARLEY_ASSIGN_OR_RETURN(kept.secure, SecureClient::Create(setup));
    }
    wanted.secure = kept.secure;
  }
  if (privacy.has_dp()) {
    if (kept.dp == nullptr) {
      PARLEY_ASSIGN_OR_RETURN(kept.dp, DpClient::Create(setup));
    }
    wanted.dp = kept.dp;
  }
  return wanted;
}

}  // namespace parley
