// Validates messages from the coordinator.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_MESSAGE_CHECK_H_
#define PARLEY_CLIENT_SESSION_MACHINE_MESSAGE_CHECK_H_

#include <string>

#include "parley/v1/coordinator.pb.h"

namespace parley {

// Returns why `message` is invalid in any session state (an unsafe name or a
// malformed membership), or "" if it is valid. Also sanitizes its free text for
// the log.
std::string WhyNotTaken(v1::ServerMessage* message);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_MACHINE_MESSAGE_CHECK_H_
