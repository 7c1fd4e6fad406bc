// wire.overlap: a client trains the next round while its last update travels.
//
// Let x be the model of round r's task, and u the client's update. If u counts,
// the client trains round r + 1 from x + u/2 instead of from that round's
// model. The starting point is versioned state, so results do not depend on
// timing: training ahead only computes the next answer early.
//
// The share 1/2 damps both errors of a late start. With all of u, the clients'
// differences from each other oscillate; with none of it, the model does.
#ifndef PARLEY_CLIENT_STAGES_OVERLAP_H_
#define PARLEY_CLIENT_STAGES_OVERLAP_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/tasks/task_stage.h"
#include "common/config/model_options.h"
#include "common/model/parameters.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// A request to train the round after that of `answered`. The session shares it
// with the thread that does the work.
struct AheadJob {
  v1::Task answered;
  std::atomic<bool> cancelled = false;
  std::atomic<double> fraction = -1;  // As TrainTask::fraction.

  // Returns how much is done, 0..1, if `task` is the one that is being trained
  // ahead and the trainer reports it.
  std::optional<double> FractionOf(const v1::Task& task) const;
};

class Overlap final : public TaskStage {
 public:
  Overlap(const v1::RunConfig& config, const ParameterSpec& spec);

  // Trains from the client's own starting point if it counted in the previous
  // round, and stores the next one. Uses the result of TrainAhead if that was
  // for the same work. Tasks that do not train pass unchanged.
  absl::StatusOr<TaskOutput> Run(TaskInput& input, Earlier earlier) override;

  // Computes the answer that the next round needs if the last one counts. If it
  // fails or is cancelled, Run does the work itself and reports any error.
  void TrainAhead(AheadJob& job, Workbench& bench);

 private:
  // What determines the result of training, within one run.
  struct Work {
    int64_t round = 0;
    uint64_t start_hash = 0;
    std::map<std::string, double> values;
    bool operator==(const Work&) const = default;
  };
  struct Prepared {
    Work work;
    TaskOutput output;
    bool state_lost = false;
    // What training would have stored outside the versioned state, if anything.
    ParameterVector local;
    ParameterVector personal_model;
  };

  // Trains from `start`, which it leaves unchanged.
  absl::StatusOr<TaskOutput> TrainFrom(ParameterVector& start, TaskInput& input,
                                       Earlier earlier);
  // Turns `start` into the next starting point, and makes the buffers in
  // `update` relative to `model`.
  template <typename T>
  void Advance(const ParameterVector& model, ParameterVector& update,
               ParameterVector& start) const;

  const ParameterSpec shared_;  // Without the LOCAL tensors.
  const std::vector<ElementRange> buffers_;
  const std::vector<v1::RoundValue> round_values_;
  std::optional<Prepared> prepared_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_STAGES_OVERLAP_H_
