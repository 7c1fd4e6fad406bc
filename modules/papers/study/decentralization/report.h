// Presents the results of a decentralization study as a page and records.
#ifndef PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_REPORT_H_
#define PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_REPORT_H_

#include "common/base/json.h"
#include "modules/papers/study/decentralization/results.h"
#include "modules/papers/study/report/report_page.h"

namespace parley::decentralization {

// Returns the report, without its CSV. Its summary is {name, claims, answers:
// [{claim, condition, words, leads, evidence}], caveats}, and its JSON also has
// `runs`, with their curves.
StudyReport ReportOf(const Results& results);

// Returns an object for each run. It is flat unless `curves` is true.
Json RunsJson(const Results& results, bool curves);

}  // namespace parley::decentralization

#endif  // PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_REPORT_H_
