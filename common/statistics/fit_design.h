// The terms of a run's exact fit, and how they relate to its columns.
#ifndef PARLEY_COMMON_STATISTICS_FIT_DESIGN_H_
#define PARLEY_COMMON_STATISTICS_FIT_DESIGN_H_

#include <string>
#include <vector>

#include "common/statistics/derivatives.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The model's feature is (x − offset) / scale, for x in the original units.
struct DesignTerm {
  std::string name;    // As FitTerm.name.
  std::string column;  // As FitTerm.column.
  double offset = 0;
  double scale = 1;
  // It marks missing or other values, and is left out if no row has it.
  bool optional = false;
};

struct FitDesign {
  FitShape shape;
  std::vector<DesignTerm> terms;  // As many as the shape has.
  double ridge = 0;
};

// Both require a valid run with local.newton whose features are known.
FitShape FitShapeOf(const v1::RunConfig& config);
FitDesign FitDesignOf(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_STATISTICS_FIT_DESIGN_H_
