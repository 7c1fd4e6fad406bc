// A study's plan: applying it to a run, checking a run against it, and drafting
// it. All functions are pure, and accept invalid runs and plans.
#ifndef PARLEY_MODULES_GOVERNANCE_RULES_STUDY_PLAN_H_
#define PARLEY_MODULES_GOVERNANCE_RULES_STUDY_PLAN_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "common/config/run_queries.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Completes a run from config.study: its sites, data set, population, named
// filters, derived columns, and the columns that it does not list. A second
// call changes nothing.
void ApplyPlan(v1::RunConfig& config);

// Returns the data sets that the plan lists or defines.
std::vector<std::string> DatasetsOf(const v1::StudyPlan& plan);

// What a site knows about a run besides its settings.
struct RunAtSite {
  std::string site;
  std::string submitter;
  std::string own_target;  // The outcome of runs that name none.
  bool pools = false;      // Small counts would enter the run's secure sums.
  absl::Time now;
  std::string unit_column = {};  // It identifies the site's persons.
};

// Returns a sentence for each way in which the run exceeds `plan`, which need
// not be the one that it carries. The sentences depend on no row.
std::vector<std::string> DifferencesFromPlan(const v1::StudyPlan& plan,
                                             const v1::RunConfig& config,
                                             const RunAtSite& at);

// Returns the end of the plan's last day, or the infinite past if it is
// invalid.
absl::Time EndOfStudy(const v1::StudyPlan& plan);

// Returns the narrowest plan that covers the runs' questions. They must list
// their columns and name any outcome. Returns InvalidArgument if no plan can.
absl::StatusOr<v1::StudyPlan> DraftPlan(absl::Span<const v1::RunConfig> runs);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_RULES_STUDY_PLAN_H_
