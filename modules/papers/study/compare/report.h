// Presents a comparison's results as tables, figures and records.
#ifndef PARLEY_MODULES_PAPERS_STUDY_COMPARE_REPORT_H_
#define PARLEY_MODULES_PAPERS_STUDY_COMPARE_REPORT_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "modules/papers/study/compare/plan.h"
#include "modules/papers/study/compare/stages.h"
#include "modules/papers/study/report/report_page.h"

namespace parley::compare {

// Returns a sentence that says why a candidate is refused.
std::string RefusalOf(const Candidate& candidate);

// Returns the report, without its CSV. Its JSON is {name, interrupted,
// methods}, with one flat object for each candidate, all with the same keys.
StudyReport ReportOf(const Plan& plan,
                     const std::vector<Comparison>& comparisons,
                     bool interrupted);

// Writes each scenario's winning run file to `folder`, or removes an earlier
// one if there is no winner. Returns any file system error.
absl::Status WriteWinners(const Plan& plan,
                          const std::vector<Comparison>& comparisons,
                          bool interrupted, const std::string& folder);

}  // namespace parley::compare

#endif  // PARLEY_MODULES_PAPERS_STUDY_COMPARE_REPORT_H_
