// The summary and notes at the top of a study's report.
#ifndef PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_VERDICT_H_
#define PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_VERDICT_H_

#include <string>
#include <vector>

#include "modules/papers/study/implicit_bias/results.h"

namespace parley::implicit_bias {

// Returns at most five sentences about failed cells, the data and the findings
// of the Foremost arms.
std::vector<std::string> VerdictOf(const StudyResults& results);

// Returns the sentence about the data, or "" if nothing is known about it.
std::string DataSentence(const StudyResults& results);

// Returns a note on any cells that have yet to run, followed by HowToRead().
std::vector<std::string> NotesOf(const StudyResults& results);

// Returns the explanation of the report's symbols, brackets and marks.
std::vector<std::string> HowToRead();

}  // namespace parley::implicit_bias

#endif  // PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_VERDICT_H_
