// Presents the results of a Local-GD study as a page, JSON and CSV.
#ifndef PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_REPORT_H_
#define PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_REPORT_H_

#include "common/base/json.h"
#include "modules/papers/study/implicit_bias/results.h"
#include "modules/papers/study/report/report_page.h"

namespace parley::implicit_bias {

// Returns the report. Its CSV has a line for each point and measured round. Its
// summary is its JSON without the curves, and that JSON is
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
StudyReport ReportOf(const StudyResults& results);

// [{name, cells: [index], numbers: {NAME: Interval}, findings: [Sentence]}].
Json ArmsJson(absl::Span<const Arm> arms);

}  // namespace parley::implicit_bias

#endif  // PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_REPORT_H_
