// Sets the claims of arXiv 2306.02913 beside a study's measurements.
#ifndef PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_CLAIMS_H_
#define PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_CLAIMS_H_

#include <vector>

#include "modules/papers/study/decentralization/results.h"
#include "modules/papers/study/report/report_page.h"

namespace parley::decentralization {

// Judges the first gossip arm at its smallest and largest batch size, at equal
// steps, under each protocol of the study.
std::vector<Claim> ClaimsOf(const Results& results);

}  // namespace parley::decentralization

#endif  // PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_CLAIMS_H_
