// Runs a site's `notify` command for each new request for approval.
#ifndef PARLEY_MODULES_GOVERNANCE_PROGRAM_REQUEST_NOTIFIER_H_
#define PARLEY_MODULES_GOVERNANCE_PROGRAM_REQUEST_NOTIFIER_H_

#include <atomic>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "common/base/executor.h"
#include "parley/v1/site.pb.h"

namespace parley {

// Runs one command at a time on its own thread, and logs failures. Text from
// the run reaches the command only as input and environment variables, and
// never as an argument. Thread-safe.
class RequestNotifier {
 public:
  static constexpr absl::Duration kTimeLimit = absl::Minutes(1);

  // `command` is a program and its arguments. `approve` is the command line of
  // `parley approve` for this client, without a request's ID.
  RequestNotifier(std::vector<std::string> command, std::string approve)
      : command_(std::move(command)), approve_(std::move(approve)) {}
  // Kills a command that is still running.
  ~RequestNotifier() { stopping_ = true; }

  // Does not block.
  void Notify(const v1::RunRequest& request);

 private:
  absl::Status RunCommand(const v1::RunRequest& request) const;

  const std::vector<std::string> command_;
  const std::string approve_;
  std::atomic<bool> stopping_ = false;
  std::atomic<int> waiting_ = 0;
  ThreadPool thread_{1};  // It is joined first.
};

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_PROGRAM_REQUEST_NOTIFIER_H_
