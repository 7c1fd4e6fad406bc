// Decides what the run that `parley data` proposes reads and fits, so that it
// runs as it is.
#ifndef PARLEY_MODULES_TABLES_CLI_STARTER_PLAN_H_
#define PARLEY_MODULES_TABLES_CLI_STARTER_PLAN_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "modules/tables/cli/data_profile.h"

namespace parley {

struct StarterPlan {
  enum class Kind { kLinear, kPoisson, kLogistic, kSoftmax };
  enum class Method { kLbfgs, kExact, kRidge };

  // The files as the run reads them, and the features that all of them have.
  std::vector<DataProfile> files;
  std::vector<std::string> columns;
  std::vector<std::string> left_out;  // Columns that not all files can supply.
  std::vector<std::string> as_text;   // Columns with both codes and words.
  bool lists_columns = false;         // Whether data.columns is needed.
  bool few_rows = false;              // Whether min_rows must be 1.

  Kind kind = Kind::kLinear;
  Method method = Method::kLbfgs;
  std::vector<std::string> classes;  // in no particular order
  std::vector<std::string> notes;    // for the user
};

// The profiles must have a target. Returns InvalidArgument, with the cause, if
// no run can use them.
absl::StatusOr<StarterPlan> PlanStarter(std::vector<DataProfile> profiles);

// The same for a run that leaves out the rows without a target by itself. It
// chooses only the columns and the kind.
absl::StatusOr<StarterPlan> PlanColumns(std::vector<DataProfile> profiles);

// Returns local.lbfgs.ridge for so many rows, to two digits.
double RidgeFor(int64_t rows);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CLI_STARTER_PLAN_H_
