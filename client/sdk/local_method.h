// How the built-in trainer trains: one class a kind, behind one interface.
//
// A run file's LocalAlgorithm says what clients do with their rows in a round;
// a LocalMethod does it. Which one is a matter of the model too: gd may go by
// the margins of a linear one. On any model it is the local solver
// (common/model/local_solver.h) that takes the steps.
#ifndef PARLEY_CLIENT_SDK_LOCAL_METHOD_H_
#define PARLEY_CLIENT_SDK_LOCAL_METHOD_H_

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "client/sdk/builtin_trainer.h"
#include "common/base/hooks.h"

namespace parley {

// Trains on one client's rows. Thread-compatible.
template <typename T>
class LocalMethod {
 public:
  virtual ~LocalMethod() = default;

  // As Trainer::PlannedSteps.
  virtual int64_t PlannedSteps() const { return 0; }

  // `w`, of all the model's parameters, in place. InvalidArgument: what the
  // task says cannot be done. Cancelled: it is wanted no more. Internal: the
  // training diverged.
  virtual absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                            absl::Span<T> w) = 0;
};

// As the options say, which are copied as far as it needs them; train has rows.
// InvalidArgument: they ask for what goes in double alone, or rows are not as
// SignedRows takes them.
absl::StatusOr<std::unique_ptr<LocalMethod<float>>> MakeLocalMethod(
    const BuiltinTrainerOptions<float>& options);
absl::StatusOr<std::unique_ptr<LocalMethod<double>>> MakeLocalMethod(
    const BuiltinTrainerOptions<double>& options);

// Returns the mean loss of `w` on the training rows, whose classes have the
// weights that training gives them.
template <typename T>
absl::StatusOr<double> TrainingLoss(const BuiltinTrainerOptions<T>& options,
                                    const TrainTask& task,
                                    absl::Span<const T> w,
                                    PredictionSink<T>* sink = nullptr);

// Returns the step size that the task names, or else that of the options for a
// round of so many steps. Returns InvalidArgument unless it is finite and > 0.
template <typename T>
absl::StatusOr<double> TaskStepSize(const BuiltinTrainerOptions<T>& options,
                                    const TrainTask& task, int64_t steps);

// Says how far the task is; false where it is wanted no more.
bool GoesOn(const TrainTask& task, int64_t done, int64_t of);

// Returns the result of steps that have led to `w`, or an error if they
// diverged.
template <typename T>
absl::StatusOr<TrainResult> ResultOfSteps(const LocalResult& local,
                                          int64_t rows, double step_size,
                                          absl::Span<const T> w);

struct TrainerHooks {
  // As MakeLocalMethod, for a linear model without a bias.
  Hook<absl::StatusOr<std::unique_ptr<LocalMethod<double>>>(
      const BuiltinTrainerOptions<double>&)>
      make_linear_method;
};

// Multiplies the result's weight by the rows' mean class weight, where the
// smallest counts as 1. A loss that divides by its class weights would
// otherwise cancel them at a site with a single class.
void WeighRows(const WeightedClasses& classes, const TrainTask& task,
               TrainResult& result);

// Returns the weights that balance the pooled classes if the task has their
// shares, and otherwise the client's `own`.
std::vector<double> ClassWeightsIn(const TrainTask& task,
                                   std::vector<double> own);

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_LOCAL_METHOD_H_
