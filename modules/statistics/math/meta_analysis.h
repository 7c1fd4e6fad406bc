// The random-effects meta-analysis of a coefficient's estimates by site.
#ifndef PARLEY_MODULES_STATISTICS_MATH_META_ANALYSIS_H_
#define PARLEY_MODULES_STATISTICS_MATH_META_ANALYSIS_H_

#include "parley/v1/fit.pb.h"

namespace parley {

// Sets the term's meta_analysis and the weights in its by_site, if at least two
// sites have an estimate. Their standard errors must be positive.
void AddMetaAnalysis(v1::FitTerm& term);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_MATH_META_ANALYSIS_H_
