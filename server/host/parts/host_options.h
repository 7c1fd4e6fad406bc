// The options of RunHost, which its parts read too.
#ifndef PARLEY_SERVER_HOST_PARTS_HOST_OPTIONS_H_
#define PARLEY_SERVER_HOST_PARTS_HOST_OPTIONS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "common/base/clock.h"
#include "common/base/executor.h"
#include "server/host/run_removal.h"
#include "server/strategies/strategy.h"

namespace parley {

class Bridge;

struct RunHostOptions {
  bool has_queue() const { return !folder.empty(); }

  // The queue's folder. If it is empty, RunHost::Host gives the only run.
  std::string folder = "";
  int at_once = 1;          // The number of concurrent runs.
  int max_clients = 10000;  // The number of clients that may wait for a run.
  // Deletes the queue's ended runs before the last so many (ExpiredRuns).
  std::optional<int64_t> keep_runs = std::nullopt;
  std::vector<CustomStrategy> strategies = {};
  Bridge* bridge = nullptr;  // As in FederatedRunOptions; null with a queue.
  bool has_certificates = false;  // Clients must present one.
  std::string apps = {};  // The absolute path of --apps, if it is given.

  // These are borrowed, and must outlive the host. `setup` needs a thread of
  // its own, because it blocks. The others are as in FederatedRunOptions.
  Clock* clock = nullptr;
  Executor* control = nullptr;
  Executor* work = nullptr;
  Executor* setup = nullptr;

  // The callbacks run on `setup`, and may be null. This one is called when a
  // run's last file is written and, without a queue, its clients are dismissed.
  absl::AnyInvocable<void(const v1::RunStatus&)> on_end = {};
  // Called if a queued run cannot start.
  absl::AnyInvocable<void(const v1::RunStatus&)> on_unstartable = {};
  // Called for each run that `keep_runs` deletes.
  absl::AnyInvocable<void(const std::string& run, const RemovedRun&)>
      on_expired = {};
};

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_PARTS_HOST_OPTIONS_H_
