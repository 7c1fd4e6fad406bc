// The rules for data.formula, and for the fields that it determines.
#ifndef PARLEY_MODULES_TABLES_RULES_FORMULA_RULES_H_
#define PARLEY_MODULES_TABLES_RULES_FORMULA_RULES_H_

#include <string>

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

void CheckFormulaRules(const v1::RunConfig& config, Complaints& complaints);

// Returns whether the filter, the formula or a derived column calls `function`.
bool CallsFunction(const v1::Data& data, const char* function);

// Returns the path of the first field that calls site(), or "". A formula's
// strata count only if `in_strata` is set; they reveal no site's own sums.
std::string FieldThatCallsSite(const v1::Data& data, bool in_strata = false);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_RULES_FORMULA_RULES_H_
