// The combined report for all parts of --paper.
#ifndef PARLEY_TOOLS_STUDY_IMPLICIT_BIAS_PAPER_REPORT_H_
#define PARLEY_TOOLS_STUDY_IMPLICIT_BIAS_PAPER_REPORT_H_

#include <map>
#include <string>

#include "absl/types/span.h"
#include "common/base/json.h"
#include "tools/study/implicit_bias/paper_parts.h"
#include "tools/study/implicit_bias/results.h"
#include "tools/study/report/report_page.h"

namespace parley::implicit_bias {

struct PaperReport {
  ReportPage page;
  // {version, claims, verdict, notes, parts: {NAME: {verdict, arms}}}
  Json json;
  std::string csv;  // one interval per line, for each part, arm and number
};

// `results` holds the parts that were run, by name.
PaperReport PaperReportOf(absl::Span<const PaperPart> parts,
                          const std::map<std::string, StudyResults>& results);

}  // namespace parley::implicit_bias

#endif  // PARLEY_TOOLS_STUDY_IMPLICIT_BIAS_PAPER_REPORT_H_
