// Tells `parley data` whether an exact fit would succeed without a penalty.
#ifndef PARLEY_MODULES_TABLES_CLI_TRIAL_FIT_H_
#define PARLEY_MODULES_TABLES_CLI_TRIAL_FIT_H_

#include <cstddef>
#include <vector>

namespace parley {

struct TrialRows {
  enum class Family { kLinear, kLogistic, kPoisson };

  Family family = Family::kLinear;
  size_t features = 0;
  std::vector<double> x;  // row by row, without the intercept
  std::vector<double> y;  // 0 or 1 for kLogistic
};

// Returns whether the maximum-likelihood estimate clearly exists and is unique:
// false if the features are nearly collinear or separate the targets.
bool AllowsExactFit(const TrialRows& rows);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CLI_TRIAL_FIT_H_
