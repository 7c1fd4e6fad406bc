// Assembles a federated run from the parts that its run file asks for: the
// round program, the aggregation pipeline and the observers.
#ifndef PARLEY_SERVER_ASSEMBLY_FEDERATED_RUN_H_
#define PARLEY_SERVER_ASSEMBLY_FEDERATED_RUN_H_

#include <memory>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/round/round_driver.h"
#include "server/strategies/strategy.h"

namespace parley {

class Bridge;

struct FederatedRunOptions : BasicDriverOptions {
  bool durable = true;  // If it is false, a power failure may lose the run.
  std::vector<CustomStrategy> strategies = {};
  Bridge* bridge = nullptr;  // To the script, if there is one; borrowed.
  std::string apps = {};  // Without a script, the folder of the installed apps.
  Executor* parallel = nullptr;  // Splits the work by range; may be null.
  // Runs on the driver's sequence and must not block.
  absl::AnyInvocable<void(const RoundReport&)> on_round = {};
  // These are as in RoundMachineOptions.
  std::vector<v1::RoundOpened> script = {};
  bool started = false;
  std::vector<std::string> declined = {};
  absl::Duration linger = {};
};

// Locks the run's folder, makes or restores its model, and opens its files.
// Returns the errors of CheckNeedsNoScript, RunStore::Open, MakeRunModel and
// MakeStrategy, and InvalidArgument if a round's updates cannot be staged.
absl::StatusOr<std::unique_ptr<RoundDriver>> AssembleFederatedRun(
    FederatedRunOptions options);

}  // namespace parley

#endif  // PARLEY_SERVER_ASSEMBLY_FEDERATED_RUN_H_
