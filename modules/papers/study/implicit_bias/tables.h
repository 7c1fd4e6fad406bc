// The tables of the Local-GD study. Each arm that has the values gets one row,
// and empty columns are omitted.
#ifndef PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_TABLES_H_
#define PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_TABLES_H_

#include "absl/types/span.h"
#include "modules/papers/study/implicit_bias/results.h"
#include "modules/papers/study/report/report_page.h"

namespace parley::implicit_bias {

// Final distances to the limit, for the arms whose Arm::measure is `measure`.
ReportPage::Table EndTable(absl::Span<const Arm> arms,
                           const std::string& measure);
// Compares the convergence rate on separable data with the derived rate.
ReportPage::Table PaceTable(absl::Span<const Arm> arms);
// Compares the offset on non-separable data with the first-order formula.
ReportPage::Table BiasTable(absl::Span<const Arm> arms);
// Compares modified_steps with the exact solve.
ReportPage::Table StepsTable(absl::Span<const Arm> arms);
// Compares predictions on the test set with those of the centralized model.
ReportPage::Table PredictionTable(absl::Span<const Arm> arms);

// Has one row per partition and seed.
ReportPage::Table DataTable(const StudyResults& results);
// Has one row per cell.
ReportPage::Table CellTable(const StudyResults& results);

}  // namespace parley::implicit_bias

#endif  // PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_TABLES_H_
