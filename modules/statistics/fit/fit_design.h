// The terms of a run's exact fit, and how they relate to its columns.
#ifndef PARLEY_MODULES_STATISTICS_FIT_FIT_DESIGN_H_
#define PARLEY_MODULES_STATISTICS_FIT_FIT_DESIGN_H_

#include <string>
#include <vector>

#include "modules/statistics/fit/derivatives.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The model's feature is (x − offset) / scale, for x in the original units.
struct DesignTerm {
  std::string name;    // As FitTerm.name.
  std::string column;  // As FitTerm.column.
  double offset = 0;
  double scale = 1;
  // It marks a value that perhaps no row has, and is then left out.
  bool optional = false;
  // The formula's term, or else the column, that the coefficient belongs to.
  // Empty for the intercept.
  std::string group = {};
  std::string r_name = {};  // R's name for the coefficient, such as "sexM:age".
  // It is a cell of an interaction. As in R, it is left out if the terms before
  // it determine it, which happens if another cell has no rows.
  bool may_be_aliased = false;
};

struct FitDesign {
  FitShape shape;
  std::vector<DesignTerm> terms;  // As many as the shape has.
  double ridge = 0;
  bool from_formula = false;
};

// Both require a valid run with local.newton whose features are known.
FitShape FitShapeOf(const v1::RunConfig& config);
FitDesign FitDesignOf(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_FIT_DESIGN_H_
