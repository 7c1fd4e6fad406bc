// The command line of parley-client, and of programs with their own trainer.
#ifndef PARLEY_CLIENT_PROGRAM_CLIENT_FLAGS_H_
#define PARLEY_CLIENT_PROGRAM_CLIENT_FLAGS_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "client/program/gossip_peer.h"
#include "client/program/rendezvous_peer.h"
#include "client/session/session_driver.h"
#include "common/base/flags.h"
#include "common/bridge/bridge.h"
#include "common/rpc/channel.h"

namespace parley {

struct ClientSettings {
  SessionDriverOptions session;
  // The values of --server. If there are none, the session follows the kit.
  std::vector<std::string> given_servers;
  RendezvousPeerOptions peer;
  GossipFlags gossip;
  DialOptions dial;
  std::string own_data;   // If empty, any data is a part of the run's.
  std::string state;      // --state
  std::string site_file;  // --site
  std::string http;       // --http
  bool check = false;
  std::string log;
  std::string onnx_library;
  int64_t onnx_threads = 1;
  bool public_intercepts = false;
  std::shared_ptr<Bridge> bridge;  // to the script that trains; may be null
};

// What makes one client program another.
struct ClientProgram {
  std::string name;
  std::string default_data;  // of --data
  std::string data_help;
  // Whether --data may be this, which is no part.
  std::function<absl::Status(absl::string_view data)> check_data;
  // From the settings, once they are read.
  std::function<TrainerFactory(const ClientSettings&)> factory;
  // Sets the options that answer surveys. If null, the program declines them.
  std::function<void(const std::string& own_data, SessionDriverOptions&)>
      survey = {};
  bool has_bridge = false;            // whether it takes --bridge-fd
  bool trains_on_any_thread = false;  // as in SessionDriverOptions
  bool has_final_loss = false;        // likewise
};

// Returns what could defeat the limits of the site's data sets.
std::vector<std::string> DatasetWarnings(const ClientSettings& settings);

FlagsText ClientHelpText(const ClientProgram& program);

// Parses the command line into `settings`, and loads the kit and the site file.
// Returns the exit code if the program is to end, after printing the help or a
// usage error. Afterwards, `flags` may be used only to report usage errors.
std::optional<int> ParseClientFlags(int argc, char** argv,
                                    const ClientProgram& program, Flags* flags,
                                    ClientSettings* settings);

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_CLIENT_FLAGS_H_
