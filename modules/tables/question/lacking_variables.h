// Reads a site's table without the variables of the formula that it lacks.
#ifndef PARLEY_MODULES_TABLES_QUESTION_LACKING_VARIABLES_H_
#define PARLEY_MODULES_TABLES_QUESTION_LACKING_VARIABLES_H_

#include <string>
#include <vector>

#include "modules/tables/csv/csv.h"
#include "parley/v1/run.pb.h"

namespace parley {

// With local.newton.lacking, derives a constant in place of each variable that
// needs a column which the site does not offer, or that is empty in the whole
// file. `csv` must have the run's question. Returns those variables' columns.
// It reads each column up to its first value, and leaves any other error to the
// next reader.
std::vector<std::string> ReplaceLackingVariables(const v1::RunConfig& config,
                                                 CsvOptions& csv);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_QUESTION_LACKING_VARIABLES_H_
