// A coordinator whose clients run in its own process.
#ifndef PARLEY_SERVER_PROGRAM_LOCAL_CLIENTS_H_
#define PARLEY_SERVER_PROGRAM_LOCAL_CLIENTS_H_

#include <string>

#include "absl/status/status.h"
#include "common/base/clock.h"
#include "common/base/executor.h"
#include "common/bridge/bridge.h"
#include "parley/v1/run.pb.h"
#include "server/run/coordinator.h"

namespace parley {

// The main thread calls Start once the coordinator serves its run, and Stop
// before the coordinator is destroyed, also if Start has failed.
class LocalClients {
 public:
  // All of it is borrowed until Stop returns.
  struct Host {
    const v1::RunConfig* config = nullptr;
    std::string folder;  // Of the run.
    Coordinator* coordinator = nullptr;
    Clock* clock = nullptr;
    Executor* control = nullptr;  // The coordinator's, which has one thread.
    Bridge* script = nullptr;
  };

  virtual ~LocalClients() = default;
  virtual absl::Status Start(const Host& host) = 0;
  // Returns when all clients have ended.
  virtual void Stop() = 0;
};

// As ServerMain, for one run and with --bridge-fd. Borrows `clients`.
int LocalServerMain(int argc, char** argv, LocalClients* clients);

}  // namespace parley

#endif  // PARLEY_SERVER_PROGRAM_LOCAL_CLIENTS_H_
