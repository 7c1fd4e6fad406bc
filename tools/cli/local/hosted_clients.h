// `parley --local-clients FILE FLAG...`, which the Python package starts.
#ifndef PARLEY_TOOLS_CLI_LOCAL_HOSTED_CLIENTS_H_
#define PARLEY_TOOLS_CLI_LOCAL_HOSTED_CLIENTS_H_

namespace parley {

inline constexpr char kLocalClientsFlag[] = "--local-clients";

// Runs a coordinator with the flags of parley-server, and in the same process
// the clients of FILE, which is a serialized LocalClients of bridge.proto.
// argv[0] is FILE. Returns the coordinator's exit code.
int LocalClientsCommand(int argc, const char* const* argv);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_LOCAL_HOSTED_CLIENTS_H_
