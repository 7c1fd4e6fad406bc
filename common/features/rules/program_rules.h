// Rules for the values that shape a round program: those of FedBuff, of runs
// that only evaluate, and cohort.min_to_continue.
#ifndef PARLEY_COMMON_FEATURES_RULES_PROGRAM_RULES_H_
#define PARLEY_COMMON_FEATURES_RULES_PROGRAM_RULES_H_

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

// `config` has its defaults filled in.
void CheckProgramRules(const v1::RunConfig& config, Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_PROGRAM_RULES_H_
