// The measures that stop conditions and checkpoints.best_by can name.
#ifndef PARLEY_COMMON_CONFIG_GOALS_H_
#define PARLEY_COMMON_CONFIG_GOALS_H_

#include <map>
#include <string>
#include <vector>

#include "parley/v1/run.pb.h"

namespace parley {

struct MeasureKind {
  enum Of { kAll, kClasses, kReals };
  // The metric's name, the Stop field, and Checkpoints.Measure in lower case.
  const char* name;
  Of of;                // the models that it applies to
  bool lower = false;   // true if lower is better
  bool always = false;  // true if computed even without evaluation.measures
};

// Returns all measures of Stop, in the order in which they are checked.
const std::vector<MeasureKind>& MeasureKinds();

// Returns the measures for which `stop` sets a target.
std::vector<const MeasureKind*> GoalsOf(const v1::Stop& stop);
// Returns the first target that the metrics in `found` reach, or null.
const MeasureKind* ReachedGoal(const v1::Stop& stop,
                               const std::map<std::string, double>& found);

// Returns the measure that checkpoints.best_by names, or null if it is unset.
const MeasureKind* BestBy(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_GOALS_H_
