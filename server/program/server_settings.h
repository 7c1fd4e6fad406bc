// A coordinator's settings, from its command line and from its predecessor.
#ifndef PARLEY_SERVER_PROGRAM_SERVER_SETTINGS_H_
#define PARLEY_SERVER_PROGRAM_SERVER_SETTINGS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/flags.h"
#include "server/program/election.h"
#include "server/program/server_program.h"
#include "server/rpc/server.h"

namespace parley {

class LocalClients;

struct ServerSettings {
  LocalClients* local_clients = nullptr;  // It is borrowed, and may be null.
  ServerSettings();

  void AddTo(Flags* flags);

  // Returns InvalidArgument if the flags are invalid or conflict.
  absl::Status Check() const;

  // Inherits flags (remembered_flags.h), and fills in the default address.
  absl::Status TakeUpEndpoint();
  // Returns the election of --standby.
  absl::StatusOr<std::unique_ptr<Election>> MakeElection() const;

  // Writes `address` and the guards to endpoint.json in the folder.
  absl::Status TellEndpoint(const std::string& address) const;

  std::string run_file;
  std::vector<std::string> sets;
  std::string folder;
  bool resume = false;
  std::vector<std::string> forget;  // remembered guards to remove
  bool standby = false;
  std::string lease;
  std::optional<int64_t> lease_seconds;
  std::string lease_account;
  bool queue = false;
  std::optional<int64_t> at_once;
  std::optional<int64_t> max_clients;
  std::optional<int64_t> keep_runs;
  std::string apps;
  std::vector<CustomStrategy> strategies;
  std::vector<std::string> listen;
  RpcServer::Options rpc;     // TakeUpEndpoint sets its addresses
  std::string policy, audit;  // optional files
  std::string authority;      // a folder; needed for enrolment and renewal
  std::string http;           // HOST:PORT of the live page, if there is one
  std::string http_token;     // a file
  bool http_models = false;
  std::vector<std::string> http_hosts;
  std::string data_root;  // a folder; paths are unrestricted if it is empty
  bool own_user = false;
  int64_t ready_fd = -1;
  std::optional<int64_t> bridge_fd;
  int64_t threads;
  std::string log;  // a file
};

}  // namespace parley

#endif  // PARLEY_SERVER_PROGRAM_SERVER_SETTINGS_H_
