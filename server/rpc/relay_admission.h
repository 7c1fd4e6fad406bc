// Decides who may use the coordinator's relay.
#ifndef PARLEY_SERVER_RPC_RELAY_ADMISSION_H_
#define PARLEY_SERVER_RPC_RELAY_ADMISSION_H_

#include "common/rpc/relay/relay_calls.h"
#include "server/access/access.h"
#include "server/run/coordinator.h"

namespace parley {

// Passes each caller's frames to the relay of its run. Borrows the arguments.
RelayService::MakeHandler AdmitToRelay(Coordinator* coordinator,
                                       Access* access);

}  // namespace parley

#endif  // PARLEY_SERVER_RPC_RELAY_ADMISSION_H_
