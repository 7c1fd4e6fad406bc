// The report page of the Local-GD study. A section without results is empty.
#ifndef PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_SECTIONS_H_
#define PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_SECTIONS_H_

#include "modules/papers/study/implicit_bias/results.h"
#include "modules/papers/study/report/report_page.h"

namespace parley::implicit_bias {

ReportPage::Section EndSection(const StudyResults& results);
ReportPage::Section PaceSection(const StudyResults& results);
ReportPage::Section StepsSection(const StudyResults& results);
ReportPage::Section BiasSection(const StudyResults& results);
ReportPage::Section HeterogeneitySection(const StudyResults& results);
ReportPage::Section PredictionSection(const StudyResults& results);

// Returns the paper's claims for such data, and the origin of each algorithm.
ReportPage::Section SourceSection(absl::Span<const Arm> arms);

// Returns the page with all of these sections and the remaining measurements.
ReportPage PageOf(const StudyResults& results);

}  // namespace parley::implicit_bias

#endif  // PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_SECTIONS_H_
