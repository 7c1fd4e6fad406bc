// Which runs depend on the rows with which they began.
#ifndef PARLEY_COMMON_CONFIG_FIRST_ROWS_H_
#define PARLEY_COMMON_CONFIG_FIRST_ROWS_H_

#include "common/config/goals.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns whether correcting the rows during the run would leave its result
// resting on the earlier ones, through its preparation or its best round.
inline bool RestsOnFirstRows(const v1::RunConfig& config) {
  return config.data().has_prepare() || ChoosesBest(config);
}

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_FIRST_ROWS_H_
