// Runs the Python package's commands for Flower apps.
#ifndef PARLEY_COMMON_BRIDGE_APP_PROCESS_H_
#define PARLEY_COMMON_BRIDGE_APP_PROCESS_H_

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/statusor.h"
#include "common/bridge/bridge.h"

namespace parley {

// Returns the command line that passes `arguments` to `main` in the module
// parley._flower.MODULE. It fails with the reason if a package is unsuitable.
std::vector<std::string> AppCommand(const std::string& module,
                                    const std::vector<std::string>& arguments);

// Returns the output of a query in parley._flower.installed, which runs in
// `folder`. Any failure is InvalidArgument.
absl::StatusOr<std::string> QueryApp(const std::vector<std::string>& arguments,
                                     const std::string& folder = "");

// A child process that runs a ServerApp or a ClientApp for one run. It ends
// with this object or this program. Thread-compatible.
class AppProcess {
 public:
  // `arguments` are for parley._flower.installed, which runs in `folder`.
  static absl::StatusOr<std::unique_ptr<AppProcess>> Start(
      std::vector<std::string> arguments, const std::string& folder);
  ~AppProcess();

  // Passes each line that the app prints to `on_line`, on another thread, until
  // End. Call it once.
  void ForwardOutput(std::function<void(std::string)> on_line);

  // It remains valid after End.
  Bridge& bridge() { return *bridge_; }

  // Closes the bridge, gives the process a few seconds to exit, and kills what
  // is left of its group. Returns an error that says how it ended.
  absl::Status End();

 private:
  AppProcess() = default;

  pid_t child_ = 0;
  int socket_ = -1;  // The bridge owns it.
  int output_ = -1;
  std::unique_ptr<Bridge> bridge_;
  absl::Status end_;
  std::atomic<bool> ended_ = false;
  std::thread forwarder_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_BRIDGE_APP_PROCESS_H_
