// Compares the claims of the Local-GD paper with the results of --paper.
#ifndef PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_PAPER_CLAIMS_H_
#define PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_PAPER_CLAIMS_H_

#include <map>
#include <string>
#include <vector>

#include "modules/papers/study/implicit_bias/results.h"
#include "modules/papers/study/report/report_page.h"

namespace parley::implicit_bias {

// `results` holds the parts that were run, by name. A claim is judged by the
// least favourable arm of its algorithm, and is not measured if any run of its
// part has failed or is unfinished.
std::vector<Claim> PaperClaims(
    const std::map<std::string, StudyResults>& results);

}  // namespace parley::implicit_bias

#endif  // PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_PAPER_CLAIMS_H_
