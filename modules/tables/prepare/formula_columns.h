// How the survey prepares the variables of a run's formula.
#ifndef PARLEY_MODULES_TABLES_PREPARE_FORMULA_COLUMNS_H_
#define PARLEY_MODULES_TABLES_PREPARE_FORMULA_COLUMNS_H_

#include <cstddef>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "modules/tables/expressions/expression.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/prepare/fit.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns the valid entries of data.derive. Validation reports the others.
std::vector<DerivedColumn> ValidDerivedColumns(const v1::Data& data);

// Immutable and thread-safe.
class FormulaColumns {
 public:
  // Returns InvalidArgument if data.formula or an expression in it is invalid.
  static absl::StatusOr<FormulaColumns> Create(const v1::Data& data);

  const Formula& formula() const { return formula_; }
  // Empty unless the outcome is a factor whose levels the run file gives.
  const std::vector<std::string>& outcome_levels() const {
    return outcome_levels_;
  }

  // Returns the default entry of data.prepare.column for a variable.
  v1::PrepareColumn Implied(size_t variable, const v1::Privacy& privacy) const;

  // Turns the survey's result for the column `as` into what FormulaDesign
  // takes: a factor gets its levels in R's order, and a spline its knots.
  // Returns InvalidArgument, with advice, if the variable cannot be used.
  absl::Status Finish(const v1::PrepareColumn& as, FittedColumn& fitted) const;

 private:
  FormulaColumns() = default;

  Formula formula_;
  std::vector<Expression> values_;  // One for each of the formula's variables.
  std::vector<std::string> outcome_levels_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_FORMULA_COLUMNS_H_
