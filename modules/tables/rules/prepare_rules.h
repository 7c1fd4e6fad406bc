// The rules of data.prepare.
#ifndef PARLEY_MODULES_TABLES_RULES_PREPARE_RULES_H_
#define PARLEY_MODULES_TABLES_RULES_PREPARE_RULES_H_

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

void CheckPrepareRules(const v1::RunConfig& config, Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_RULES_PREPARE_RULES_H_
