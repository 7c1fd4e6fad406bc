// What modules add to a client program.
#ifndef PARLEY_CLIENT_PROGRAM_HOOKS_H_
#define PARLEY_CLIENT_PROGRAM_HOOKS_H_

#include <memory>
#include <vector>

#include "client/program/check/check_report.h"
#include "client/program/client_flags.h"
#include "client/program/gossip_peer.h"
#include "client/session/run_data.h"
#include "common/base/hooks.h"

namespace parley {

struct ProgramHooks {
  // The caller keeps this for as long as the client runs.
  using Services = std::shared_ptr<void>;

  // Each applies its flags to the process. An error is one of usage.
  std::vector<absl::Status (*)(const ClientSettings&)> configure;
  Hook<void(const ClientSettings&, CheckReport&)> check_runtime;  // --check
  // Completes the sessions' options, and starts the site's page and notifier.
  Hook<absl::Status(ClientSettings&, Services&)> start;
  // Does for a peer without a coordinator what Oversight does for a session.
  Hook<absl::Status(const ClientSettings&, const RunData&, GossipPart&,
                    TrainerFactory&, Services&)>
      oversee_peer;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_HOOKS_H_
