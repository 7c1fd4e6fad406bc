// Decides which sites may read the final model and the results of a run.
#ifndef PARLEY_SERVER_HOST_FINAL_MODEL_GATE_H_
#define PARLEY_SERVER_HOST_FINAL_MODEL_GATE_H_

#include <string>

#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Its calls block on the disk. Not thread-safe.
class FinalModelGate {
 public:
  // Returns OK if the run in `folder` has finished and does not withhold its
  // model, and if one of its rounds asked `site` or, without rounds, it
  // describes that site. If `site` is null, the caller may read any model, and
  // the run only has to be finished. A fleet's model, but not its results, is
  // also for every other name that the run's cohort allows. A stopped gossip
  // run counts as finished, except for sites if it has only an earlier model.
  absl::Status Check(const std::string& folder, const std::string* site,
                     v1::RunFile file = v1::RUN_FILE_SITE_RESULTS);
  // The error for a run that is missing or has not finished.
  static absl::Status NoFinalModel();

 private:
  absl::Status ReadRun(const std::string& folder);

  // All sites of a run ask at once, so the last run is remembered. Its key is
  // its folder and its final status, which changes if it is resumed.
  std::string key_;
  bool withheld_ = false;
  bool gossips_ = false;
  v1::Cohort cohort_;
  absl::flat_hash_set<std::string> sites_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_FINAL_MODEL_GATE_H_
