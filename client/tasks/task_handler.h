// What a client computes for each kind of task.
#ifndef PARLEY_CLIENT_TASKS_TASK_HANDLER_H_
#define PARLEY_CLIENT_TASKS_TASK_HANDLER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/sdk/trainer.h"
#include "client/state/local_tensors.h"
#include "client/state/versioned_state.h"
#include "client/tasks/spare_vectors.h"
#include "client/tasks/task_output.h"
#include "common/base/warning.h"
#include "common/model/parameters.h"
#include "common/privacy/noise.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

class HeldModel;
class LoopModel;
class ModelFile;
class Overlap;
class TaskStage;
struct TaskInput;

// What a client trains for itself alone; see personal_state.h.
struct PersonalSettings {
  std::optional<double> ditto_pull = {};  // Set with personal.ditto.
  // Whether the LOCAL tensors are in the versioned state. Workbench::local then
  // has only their initial values.
  bool versioned_layers = false;
  // The OptimizerVectors to keep, with local.keep_optimizer_state; otherwise 0.
  int64_t optimizer_vectors = 0;
  // Saves all parameters as the client's personal model. May be null.
  std::function<void(const ParameterVector&, int64_t round)> save = {};
  std::string path = {};  // Where `save` writes to.
};

// What a client keeps from task to task. One task uses it at a time.
struct Workbench {
  std::unique_ptr<Trainer> trainer;
  ParameterSpec spec;
  LocalTensors local;
  VersionedState state = VersionedState();
  std::shared_ptr<const ModelFile> model_file = {};  // Of an exported model.
  std::shared_ptr<const ModelFile> start_file = {};  // Registered.start_file.
  std::vector<std::shared_ptr<TaskStage>> stages = {};
  std::shared_ptr<HeldModel> held_model = {};  // If downloads are compressed.
  bool compresses_uploads = false;
  std::shared_ptr<Overlap> overlap =
      {};  // The stage that trains ahead, if any.
  PersonalSettings personal = {};
  // Takes the place of `held_model` in a federated run with `loop`.
  std::shared_ptr<LoopModel> loop = {};
  Warnings warnings = {};  // As in ClientMessage.
};

struct TaskHandler {
  // What the handler computes. A stage that must understand the result refuses
  // the kinds that it does not know.
  enum class Result {
    kUpdate,      // The trainer's change of the model, as the only payload.
    kEvaluation,  // The trainer's evaluation of the model.
    kSums,        // A tally; see TaskOutput::sensitivity.
    kOther,
  };

  Result result = Result::kOther;
  // Returns Cancelled if the task was cancelled, and Internal if the trainer's
  // result is not valid. Passes on the errors of the trainer and of the disk.
  // It is null for a task that computes nothing.
  absl::StatusOr<TaskOutput> (*run)(TaskInput& input) = nullptr;
};

// Sleeps for a second, and returns whether the task is still wanted.
bool WaitForDiskSpace(const TrainTask& task);

struct TaskInput {
  const v1::Task& task;
  // Before you pass one to a trainer, see TaskJob::TakeChunks on alignment.
  std::vector<ParameterVector>& payloads;  // As task.payloads() lists them.
  TrainTask for_trainer;
  Workbench& bench;
  SpareVectors& spares;
  TaskHandler handler = {};
  absl::string_view message = {};  // The body of a MESSAGE task.
  bool state_lost = false;         // Set by ReadState.
  // Set by RunStages, even if the last stage's answer does not state them.
  int64_t local_steps = 0;

  // A later stage sets these to tell the earlier ones what it will do.
  bool noised = false;  // The result gets noise, and no failure may show in it.
  bool masked = false;  // The coordinator sees the result only in a sum.
  NoiseSharing sharing = {};  // Among the clients of that sum.

  // Fills `values` with the named state from which the task starts. Returns
  // false if there is none yet or if it is lost; a loss is logged, and reported
  // to the coordinator. Passes on other errors of the disk.
  absl::StatusOr<bool> ReadState(const std::string& name,
                                 ParameterVector& values);
  // Stores the named state that takes effect if the task's update counts.
  absl::Status WriteState(const std::string& name, ParameterVector values);
  // Deletes the versions of all states that no task can ask for any more.
  void DropOldStates();
};

// Returns the handler for the task's kind and payloads, or InvalidArgument.
absl::StatusOr<TaskHandler> FindTaskHandler(const v1::Task& task);

// These two adapt a Trainer.
absl::StatusOr<TaskOutput> HandleTraining(TaskInput& input);
absl::StatusOr<TaskOutput> HandleEvaluation(TaskInput& input);

// Returns the update of a LoopTrainer, as a slice of LoopModel::update.
absl::StatusOr<TaskOutput> HandleLoop(TaskInput& input);
absl::StatusOr<TaskOutput> HandleScaffold(TaskInput& input);
absl::StatusOr<TaskOutput> HandleMessage(TaskInput& input);
absl::StatusOr<TaskOutput> HandleSums(TaskInput& input);

// Returns all parameters, given the LOCAL tensors and the others.
ParameterVector AssembleParameters(const ParameterSpec& spec,
                                   const ParameterVector& travelled,
                                   const ParameterVector& local,
                                   SpareVectors& spares);

}  // namespace parley

#endif  // PARLEY_CLIENT_TASKS_TASK_HANDLER_H_
