// A site's own training loop, in a run with `loop`.
#ifndef PARLEY_CLIENT_SDK_LOOP_TRAINER_H_
#define PARLEY_CLIENT_SDK_LOOP_TRAINER_H_

#include <cstdint>

#include "absl/status/statusor.h"
#include "client/sdk/trainer.h"

namespace parley {

// The loop has its own parameters, and continues between the calls.
class LoopTrainer {
 public:
  struct Exchange {
    const ParameterVector& model;  // The coordinator's, in shared memory.
    uint64_t model_hash;
    int64_t begin, end;        // The elements of the round's fragment.
    ParameterVector& trained;  // Shared memory for the loop's values of them.
  };

  virtual ~LoopTrainer() = default;

  // Gives the model to the loop, and waits until its next update is due. If it
  // returns Cancelled, `trained` is unchanged.
  virtual absl::StatusOr<TrainResult> TrainFragment(
      const TrainTask& task, const Exchange& exchange) = 0;

  // Tells the loop that the client has left the run, and has saved any final
  // model.
  virtual void End(const absl::Status& outcome) = 0;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_LOOP_TRAINER_H_
