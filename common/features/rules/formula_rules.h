// The rules for data.formula, and for the fields that it determines.
#ifndef PARLEY_COMMON_FEATURES_RULES_FORMULA_RULES_H_
#define PARLEY_COMMON_FEATURES_RULES_FORMULA_RULES_H_

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

void CheckFormulaRules(const v1::RunConfig& config, Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_FORMULA_RULES_H_
