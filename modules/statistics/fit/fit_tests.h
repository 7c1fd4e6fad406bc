// The tests of a fit's terms, and those of proportional hazards.
#ifndef PARLEY_MODULES_STATISTICS_FIT_FIT_TESTS_H_
#define PARLEY_MODULES_STATISTICS_FIT_FIT_TESTS_H_

#include <string>
#include <vector>

#include "modules/statistics/fit/derivatives.h"
#include "modules/statistics/fit/fit_design.h"
#include "parley/v1/fit.pb.h"

namespace parley {

// Adds a test for each group of the fit's terms that is not in `except`.
void AddTests(const v1::Fit& fit, const std::vector<std::string>& except,
              google::protobuf::RepeatedPtrField<v1::FitTest>& tests);

// `loss` is the log-likelihood that is lost without the term.
void SetTermTest(const v1::Fit& fit, double loss, v1::FitTest& test);

// The score tests of Grambsch and Therneau 1994 for adding the products of
// terms and time. `squared` is the answer to FitRequest.SQUARED_TIMES.
void SetHazardsTests(const FitDesign& design, const std::vector<bool>& used,
                     const Derivatives& squared, v1::FitProgress& progress);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_FIT_TESTS_H_
