// Writes a study's results as HTML, JSON and CSV.
#ifndef PARLEY_TOOLS_STUDY_IMPLICIT_BIAS_REPORT_H_
#define PARLEY_TOOLS_STUDY_IMPLICIT_BIAS_REPORT_H_

#include <string>

#include "absl/status/status.h"
#include "common/base/json.h"
#include "tools/study/implicit_bias/results.h"
#include "tools/study/report/report_page.h"

namespace parley {

// Writes report.html, study.json (the page's data) and study.csv (one line per
// point and measured round) to `folder`.
absl::Status WriteStudyReport(const StudyResults& results,
                              const std::string& folder);

// {version, name, study_file, verdict: [text], notes: [text], cells, points,
// sets, arms, floors}; unknown numbers are null.
//   cells: {name, state, reason, reused, rounds, planned, seconds, bytes, hash,
//     set, margin, columns (CellResult), bias (BiasResult), fits: {first,
//     loss_least, loss_most, loss_last, and inverse_gap and norm (DecadeSlope):
//     {slope, within, before, intercept, points, r_squared}}}
//   points: as StudyPoint
//   sets: {words: [text], rows, limit (StudySet's plane and limit),
//     inverse_gap_slope, spans_rows, next_margin, heterogeneity}
//   floors: as LambdaFloor
Json StudyJson(const StudyResults& results);
// Returns the same without the curves, as `parley study --json` prints it.
Json StudySummaryJson(const StudyResults& results);
// [{name, cells: [index], numbers: {NAME: Interval}, findings: [Sentence]}].
Json ArmsJson(absl::Span<const implicit_bias::Arm> arms);
std::string StudyCsv(const StudyResults& results);

}  // namespace parley

#endif  // PARLEY_TOOLS_STUDY_IMPLICIT_BIAS_REPORT_H_
