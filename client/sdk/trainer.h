// What a client does with a task. Implement Trainer to train a model of your
// own; MakeBuiltinTrainer trains the models that Parley has.
#ifndef PARLEY_CLIENT_SDK_TRAINER_H_
#define PARLEY_CLIENT_SDK_TRAINER_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/model/parameters.h"

namespace parley {

// The state of a local optimizer. It is all zeros before the first step.
struct OptimizerState {
  // Vectors of the parameters' size, one after the other: the velocity of
  // momentum, or AdamW's averages of the squared gradient and of the gradient.
  ParameterVector moments;
  int64_t steps = 0;  // Taken so far.
};

struct TrainTask {
  int64_t round = 0;   // from 1
  std::string client;  // this client's name, for random streams
  std::map<std::string, double> values;  // what the strategy sent
  // True once the result is wanted no more; asked now and then, it saves work.
  const std::atomic<bool>* cancelled = nullptr;
  // How much of the task is done, 0..1: set it now and then, and people are
  // told with the next heartbeat. Below 0, as at first: not known.
  std::atomic<double>* fraction = nullptr;
  // If it is not null (aggregation.scaffold), add it to the gradient of every
  // local step, and report TrainResult::step_size. It has the parameters' size.
  const ParameterVector* gradient_correction = nullptr;
  // If it is not null (correct_drift), a trainer may add it to the learned
  // parameters, in equal parts after each step, each multiplied by
  // ShareOfShift. It subtracts their sum again at the end, and reports
  // `took_shift` and its mean `step_size`.
  const ParameterVector* shift = nullptr;
  double shift_step_size = 0;  // That of the round for which `shift` is right.
  bool was_left_out = false;   // A peer has discarded its last round's change.
  // If it is not null (personal.ditto), the parameters are the client's
  // personal model v, and this is the shared model w. Add `pull`·(v − w) to the
  // gradient of every local step, in place of local.proximal's term.
  const ParameterVector* pull_towards = nullptr;
  double pull = 0;
  // If it is not null (local.keep_optimizer_state), the optimizer continues
  // from this state, and leaves its new state in it.
  OptimizerState* optimizer_state = nullptr;
  // A trainer that KeepsOptimizerState continues from the state that it left in
  // this round, or from none if it is 0. Later tasks may ask for that state,
  // for this task's and for those of `keep_state_rounds`.
  int64_t state_round = 0;
  std::vector<int64_t> keep_state_rounds = {};
  // The site's rules forbid smaller batches, so skip an epoch's last batch if
  // it has fewer rows.
  int64_t min_batch_rows = 1;

  // Smaller steps drift less. Larger ones need not drift more, as a site may
  // already have reached its own optimum.
  double ShareOfShift(double step_size) const {
    return step_size < shift_step_size ? step_size / shift_step_size : 1;
  }
};

struct TrainResult {
  double examples = 0;  // behind the result: its weight; > 0
  int64_t local_steps = 0;
  std::map<std::string, double> metrics =
      {};  // "loss", ...: any finite numbers
  // What goes along with it, by name: at most 64 KiB together. Of an evaluation
  // the coordinator knows "measures" (UpdateReady of coordinator.proto).
  std::map<std::string, std::string> blobs = {};
  // The size of each local step, if TrainTask::gradient_correction was applied.
  double step_size = 0;
  bool state_lost = false;  // That of TrainTask::state_round is missing.
  bool took_shift = false;
  bool classifies = false;  // With `took_shift`: the loss is one over classes.
};

// What a trainer learns about a run before its first task.
struct TrainerStart {
  const ParameterSpec& spec;
  // A path at which the trainer may create a folder for state that outlives the
  // process. It is specific to the run and the client; empty without --state.
  std::string state_folder = {};
  // If the model has LOCAL tensors and none are saved, this holds zeros for all
  // tensors of `spec`. The LOCAL ones start from what Begin leaves in it.
  ParameterVector* initial = nullptr;
};

class LoopTrainer;
class MessageResponder;
class PrivateTrainer;
class SumTrainer;

// One call at a time. Results must depend on the arguments and the client's
// data only, where runs are to be repeatable.
class Trainer {
 public:
  virtual ~Trainer() = default;

  // Asked before the first task: FailedPrecondition where the run's model is
  // not one that it can train, with what differs.
  virtual absl::Status Accepts(const ParameterSpec& spec) const {
    (void)spec;
    return absl::OkStatus();
  }

  // Called once after Accepts. An error refuses the run.
  virtual absl::Status Begin(const TrainerStart& start) {
    (void)start;
    return absl::OkStatus();
  }

  // Local steps that a round will take, where that is known before; 0: it is
  // not. A site may refuse a run for them.
  virtual int64_t PlannedSteps() const { return 0; }

  // Returns whether the trainer stores the state of local.keep_optimizer_state
  // itself, instead of using TrainTask::optimizer_state.
  virtual bool KeepsOptimizerState() const { return false; }

  // Trains `parameters` in place.
  virtual absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                            ParameterVector& parameters) = 0;

  // Evaluates on the client's held-out data: metrics "loss" and "accuracy" are
  // means over `examples`. Unimplemented, or 0 examples, where there is nothing
  // to evaluate on: the client is left out of evaluations then.
  virtual absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) = 0;

  // Returns the trainer's row-level differential privacy, or null if it has
  // none. Only Parley's own trainers have it; a wrapper passes the call on.
  virtual PrivateTrainer* AsPrivate() { return nullptr; }
  // The same for the replies in a run with `messages`.
  virtual MessageResponder* AsResponder() { return nullptr; }
  // The same for the fragments of a run with `loop`.
  virtual LoopTrainer* AsLoop() { return nullptr; }
  // The same for the sums of exact fits and trees.
  virtual SumTrainer* AsSums() { return nullptr; }
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_TRAINER_H_
