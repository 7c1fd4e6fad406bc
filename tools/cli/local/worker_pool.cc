#include "tools/cli/local/worker_pool.h"

#include <algorithm>
#include <cstring>
#include <string>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "client/program/bridge_trainer.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "google/protobuf/util/message_differencer.h"

namespace parley {

// Begins the run at a worker when that worker first takes one of its tasks.
class WorkerPool::PooledTrainer final : public Trainer {
 public:
  PooledTrainer(WorkerPool* pool, int client,
                const v1::LocalClients::Client& described,
                std::shared_ptr<const v1::RunConfig> config)
      : pool_(*pool),
        client_(client),
        portable_(described.portable()),
        is_copy_(described.is_copy()),
        config_(std::move(config)),
        trainers_(pool->size()) {}

  absl::Status Begin(const TrainerStart& start) override {
    spec_ = &start.spec;
    state_folder_ = start.state_folder;
    if (is_copy_ && start.initial == nullptr) return absl::OkStatus();
    return BeginAt(home(), start.initial);
  }

  bool KeepsOptimizerState() const override { return true; }

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    return Work(task, parameters, &parameters);
  }

  absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) override {
    return Work(task, parameters, /*trained=*/nullptr);
  }

 private:
  int home() const { return client_ % pool_.size(); }

  absl::Status BeginAt(int worker, ParameterVector* initial) {
    std::unique_ptr<Trainer> trainer = MakeBridgeTrainer(
        pool_.workers_[worker].bridge.get(), *config_, client_);
    PARLEY_RETURN_IF_ERROR(trainer->Begin({*spec_, state_folder_, initial}));
    trainers_[worker] = std::move(trainer);
    return absl::OkStatus();
  }

  // Evaluates if `trained` is null.
  absl::StatusOr<TrainResult> Work(const TrainTask& task,
                                   const ParameterVector& parameters,
                                   ParameterVector* trained) {
    const int worker =
        pool_.Acquire(portable_ ? std::nullopt : std::optional(home()));
    const absl::Cleanup release = [&] { pool_.Release(worker); };
    if (task.cancelled != nullptr && *task.cancelled)
      return absl::CancelledError("the task was cancelled");
    if (trainers_[worker] == nullptr)
      PARLEY_RETURN_IF_ERROR(BeginAt(worker, /*initial=*/nullptr));
    ParameterVector& model = pool_.workers_[worker].model;
    if (model.bytes() != parameters.bytes()) {
      model = parameters.Clone();
      PARLEY_RETURN_IF_ERROR(model.Share());
    }
    std::memcpy(model.data(), parameters.data(), parameters.bytes());
    absl::StatusOr<TrainResult> result =
        trained != nullptr ? trainers_[worker]->Train(task, model)
                           : trainers_[worker]->Evaluate(task, model);
    if (!result.ok()) {
      // A function that ignores its cancellation may still write to it.
      model = ParameterVector();
    } else if (trained != nullptr) {
      std::memcpy(trained->data(), model.data(), model.bytes());
    }
    return result;
  }

  WorkerPool& pool_;
  const int client_;
  const bool portable_;
  const bool is_copy_;
  const std::shared_ptr<const v1::RunConfig> config_;
  const ParameterSpec* spec_ = nullptr;  // The session's, which outlives this.
  std::string state_folder_;
  std::vector<std::unique_ptr<Trainer>> trainers_;  // By worker; may be null.
};

WorkerPool::WorkerPool(const v1::LocalClients& clients)
    : is_busy_(clients.worker_size(), false) {
  for (const v1::LocalClients::Worker& worker : clients.worker())
    workers_.push_back({Bridge::ToChild(worker.socket(), worker.process())});
}

std::unique_ptr<Trainer> WorkerPool::MakeTrainer(
    int client, const v1::LocalClients::Client& described,
    const v1::RunConfig& config) {
  // Such a task makes a call for each step, and those take turns on the bridge.
  if (ProtectsRows(config))
    return MakeBridgeTrainer(BridgeOf(client), config, client);
  return std::make_unique<PooledTrainer>(this, client, described,
                                         Share(config));
}

std::shared_ptr<const v1::RunConfig> WorkerPool::Share(
    const v1::RunConfig& config) {
  MutexLock lock(mu_);
  if (config_ == nullptr ||
      !google::protobuf::util::MessageDifferencer::Equals(*config_, config)) {
    config_ = std::make_shared<const v1::RunConfig>(config);
  }
  return config_;
}

int WorkerPool::Acquire(std::optional<int> wanted) {
  MutexLock lock(mu_);
  while (true) {
    const int worker = wanted.value_or(static_cast<int>(
        std::find(is_busy_.begin(), is_busy_.end(), false) - is_busy_.begin()));
    if (worker < size() && !is_busy_[worker]) {
      is_busy_[worker] = true;
      return worker;
    }
    released_.Wait(mu_);
  }
}

void WorkerPool::Release(int worker) {
  MutexLock lock(mu_);
  is_busy_[worker] = false;
  released_.SignalAll();
}

}  // namespace parley
