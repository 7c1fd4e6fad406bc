// A site's side of local.newton.
#ifndef PARLEY_MODULES_STATISTICS_CLIENT_FIT_H_
#define PARLEY_MODULES_STATISTICS_CLIENT_FIT_H_

#include "client/session/site_workload.h"

namespace parley {

SumSettings FitSumSettings(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLIENT_FIT_H_
