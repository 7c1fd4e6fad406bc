// The trainer of the models that Parley has: GD or SGD on a client's own rows.
#ifndef PARLEY_CLIENT_SDK_BUILTIN_TRAINER_H_
#define PARLEY_CLIENT_SDK_BUILTIN_TRAINER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "absl/status/statusor.h"
#include "client/sdk/trainer.h"
#include "common/data/dataset.h"
#include "common/model/direction.h"
#include "common/model/local_solver.h"
#include "common/model/model.h"

namespace parley {

template <typename T>
using SumTrainerFactory =
    std::function<absl::StatusOr<std::unique_ptr<SumTrainer>>(
        Dataset<T> train, Dataset<T> held_out)>;

// T is float or double.
template <typename T>
struct BuiltinTrainerOptions {
  // Shared, for it is the same for all clients of a process.
  std::shared_ptr<const Model<T>> model;
  Dataset<T> train;     // targets in the model's form
  Dataset<T> held_out;  // to evaluate on; may be empty
  // Whether evaluations tell more than loss and accuracy.
  bool measures = true;
  // Solves the local problem instead of taking the solver's steps, of a linear
  // model without a bias; T must be double.
  std::optional<ExactProxOptions> exact_prox = {};
  LocalSolverOptions solver;
  // Of a linear model without a bias; T must be double. Its log-loss is told
  // with every update, and GD may work on its margins.
  std::optional<MarginLoss> margin_loss = {};
  // The step size in a round, from 1, of a client that takes `local_steps`.
  std::function<double(int64_t round, int64_t local_steps)> step_size;
  // Divides it by the loss whose logarithm is TrainTask::values "log_loss".
  bool loss_normalised = false;
  uint64_t seed = 1;
  bool corrected = false;       // Tasks have a gradient_correction.
  bool equal_steps = false;     // A task may state the number of steps.
  bool start_loss = false;      // Training also reports "start_loss".
  bool initial_loss = false;    // It does so in the first round.
  bool checks_loss = false;     // It fails if it has doubled that loss.
  bool shares_moments = false;  // As local.adam_w.share_moments.
  bool pools_classes = false;   // As local.pooled_classes, for its own data.
  // Whether class weights change the size of the update rather than of its
  // steps.
  bool weighs_update = false;
  WeightedClasses loss_classes = {};  // Of `train`, for WeighRows.
  bool evaluate_on_train = false;     // In place of `held_out`.
  // The noised steps of a round with row-level differential privacy, or 0. If
  // it is set, the trainer works only through AsPrivate, and needs no rows.
  int64_t private_steps = 0;
  double private_max_loss = 4;  // See UnitEvaluation::loss.
  // If it is set, the trainer takes no steps, and trains only through AsSums.
  SumTrainerFactory<T> make_sums = {};
  // The columns that follow the features, and are only for the sums. If there
  // are held-out rows, the model must ignore these columns.
  int64_t auxiliary = 0;
  // The first of them has weights. Rows of weight 0 are left out of both sets.
  bool weighted = false;
  // The run's spec, if it differs from the model's by marking personal layers
  // or by having moments.
  std::optional<ParameterSpec> spec = {};
  bool ditto = false;  // Some tasks have TrainTask::pull_towards.
};

// Train: batches are drawn by (seed, client, round); TrainTask::values
// "step_size", where given, is the step size. Metrics: "loss", the mean over
// the steps' batches, each before its step; "first_loss", of the first batch;
// with margin_loss or exact_prox "log_loss", the logarithm of the mean loss of
// all rows at the start. exact_prox has no other, and its local_steps counts
// the passes over the rows.
// Evaluate: "loss", and "accuracy" where there are classes; and the blob
// "measures", of common/measures. Or else what the task asks for, as
// common/model/shared_loss.h describes.
// InvalidArgument: no rows to train on, rows that do not fit the model.
template <typename T>
absl::StatusOr<std::unique_ptr<Trainer>> MakeBuiltinTrainer(
    BuiltinTrainerOptions<T> options);
extern template absl::StatusOr<std::unique_ptr<Trainer>> MakeBuiltinTrainer(
    BuiltinTrainerOptions<float>);
extern template absl::StatusOr<std::unique_ptr<Trainer>> MakeBuiltinTrainer(
    BuiltinTrainerOptions<double>);

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_BUILTIN_TRAINER_H_
