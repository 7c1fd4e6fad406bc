// The combined report for all parts of --paper.
#ifndef PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_PAPER_REPORT_H_
#define PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_PAPER_REPORT_H_

#include <map>
#include <string>

#include "absl/types/span.h"
#include "modules/papers/study/implicit_bias/paper_parts.h"
#include "modules/papers/study/implicit_bias/results.h"
#include "modules/papers/study/report/report_page.h"

namespace parley::implicit_bias {

// `results` holds the parts that were run, by name. The JSON is {version,
// claims, verdict, notes, parts: {NAME: {verdict, arms}}}, and the CSV has an
// interval for each part, arm and number.
StudyReport PaperReportOf(absl::Span<const PaperPart> parts,
                          const std::map<std::string, StudyResults>& results);

}  // namespace parley::implicit_bias

#endif  // PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_PAPER_REPORT_H_
