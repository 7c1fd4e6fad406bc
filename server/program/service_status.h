// A coordinator's status, as `systemctl status` shows it.
#ifndef PARLEY_SERVER_PROGRAM_SERVICE_STATUS_H_
#define PARLEY_SERVER_PROGRAM_SERVICE_STATUS_H_

#include <string>
#include <vector>

#include "parley/v1/admin.pb.h"

namespace parley {

// Returns one line about `runs`. If `queue` is true, omits ended runs.
std::string ServiceStatus(const std::vector<v1::RunStatus>& runs, bool queue);

}  // namespace parley

#endif  // PARLEY_SERVER_PROGRAM_SERVICE_STATUS_H_
