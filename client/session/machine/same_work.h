// Decides whether one result can answer two tasks.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_SAME_WORK_H_
#define PARLEY_CLIENT_SESSION_MACHINE_SAME_WORK_H_

#include "parley/v1/coordinator.pb.h"

namespace parley {

// Returns `task` without its chunks, deadline, attempt and term.
v1::Task WorkOf(const v1::Task& task);

// Compares two results of WorkOf. A restarted coordinator may reach a different
// model in the same round, so unless `same_term`, both tasks must carry their
// model's hash.
bool IsSameWork(const v1::Task& a, const v1::Task& b, bool same_term);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_MACHINE_SAME_WORK_H_
