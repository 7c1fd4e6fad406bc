// The scripts that train for the clients of a local run.
#ifndef PARLEY_TOOLS_CLI_LOCAL_WORKER_POOL_H_
#define PARLEY_TOOLS_CLI_LOCAL_WORKER_POOL_H_

#include <memory>
#include <optional>
#include <vector>

#include "client/sdk/trainer.h"
#include "common/base/mutex.h"
#include "common/bridge/bridge.h"
#include "parley/v1/bridge.pb.h"

namespace parley {

// Each worker does one task at a time. A client belongs to one worker, so that
// whatever its functions keep in memory stays with it. Only the tasks of a
// portable client go to whichever worker is free. Thread-safe.
class WorkerPool {
 public:
  // Takes ownership of the workers' sockets.
  explicit WorkerPool(const v1::LocalClients& clients);

  int size() const { return static_cast<int>(workers_.size()); }
  // Returns the bridge to the worker that the client belongs to.
  Bridge* BridgeOf(int client) {
    return workers_[client % size()].bridge.get();
  }
  // The trainer's calls block until a worker is free. It borrows the pool.
  std::unique_ptr<Trainer> MakeTrainer(
      int client, const v1::LocalClients::Client& described,
      const v1::RunConfig& config);

 private:
  class PooledTrainer;

  struct Worker {
    std::unique_ptr<Bridge> bridge;
    // Tasks pass through this shared memory, so that its size does not depend
    // on the number of clients. It belongs to whoever has acquired the worker.
    ParameterVector model;
  };

  // Waits until the `wanted` worker is free, or else any, and returns its
  // index.
  int Acquire(std::optional<int> wanted);
  void Release(int worker);
  // Returns a copy of `config` that all trainers with equal settings share.
  std::shared_ptr<const v1::RunConfig> Share(const v1::RunConfig& config);

  std::vector<Worker> workers_;
  Mutex mu_;
  CondVar released_;
  std::vector<bool> is_busy_ GUARDED_BY(mu_);
  std::shared_ptr<const v1::RunConfig> config_ GUARDED_BY(mu_);  // The latest.
};

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_LOCAL_WORKER_POOL_H_
