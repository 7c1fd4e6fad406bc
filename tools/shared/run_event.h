// What happens while a command waits for a run.
#ifndef PARLEY_TOOLS_SHARED_RUN_EVENT_H_
#define PARLEY_TOOLS_SHARED_RUN_EVENT_H_

#include <string>

#include "parley/v1/admin.pb.h"

namespace parley {

struct WaitEvent {
  enum Kind {
    kStatus,        // The first status, or a change.
    kDisconnected,  // The coordinator is lost, and is being looked for.
    kRetryFailed,   // It is still absent.
    kReconnected,   // It is back. A kStatus follows.
  };
  Kind kind;
  // The latest status. Until there is one, it has at most the run's name.
  const v1::RunStatus& status;
  std::string message = {};  // For people. A kStatus has none.
};

}  // namespace parley

#endif  // PARLEY_TOOLS_SHARED_RUN_EVENT_H_
