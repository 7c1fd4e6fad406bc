// The steps of DP-SGD, and the PrivateTrainer of the built-in models.
#ifndef PARLEY_CLIENT_SDK_DP_SGD_H_
#define PARLEY_CLIENT_SDK_DP_SGD_H_

#include <cstdint>
#include <memory>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "client/sdk/builtin_trainer.h"
#include "client/sdk/private_trainer.h"
#include "client/sdk/units.h"

namespace parley {

// Draws the batches, adds the noise and takes the steps. A subclass supplies
// the clipped gradients. T is float or double.
template <typename T>
class DpSgd : public PrivateTrainer {
 public:
  absl::Status TrainPrivately(const TrainTask& task, const PrivateSteps& steps,
                              ParameterVector& parameters) final;
  absl::StatusOr<double> ShareStep(const TrainTask& task,
                                   const PrivateSteps& step,
                                   const ParameterVector& parameters,
                                   ParameterVector& change) final;

 protected:
  // Of `options`, this class uses the step size and the solver's optimizer.
  DpSgd(BuiltinTrainerOptions<T> options, Units units);

  // Writes the sum of the gradients at `w` of the units in `batch`, each
  // clipped as ClippedSum does.
  virtual absl::Status SumGradients(const TrainTask& task,
                                    absl::Span<const int64_t> batch,
                                    double clip_norm, absl::Span<const T> w,
                                    absl::Span<T> sum) = 0;

  const BuiltinTrainerOptions<T>& options() const { return options_; }
  const Units& units() const { return units_; }

 private:
  // Draws the batch of step `step`, from 0, and writes its sum.
  absl::Status SumBatch(const TrainTask& task, const PrivateSteps& steps,
                        int64_t step, KeyStream& batches, absl::Span<const T> w,
                        absl::Span<T> sum);

  const BuiltinTrainerOptions<T> options_;
  const Units units_;
};
extern template class DpSgd<float>;
extern template class DpSgd<double>;

// Returns a fraction in units of 1 / kCountScale. NaN counts as 1.
int64_t FractionToCount(double fraction);

// The solver's optimizer takes its steps on the noised gradients. Its batch
// size and steps, and the options' seed, are not used. Dataset::units() groups
// the rows into persons. Returns InvalidArgument if the model cannot clip each
// row's gradient, or if the options ask for a method other than gradient steps.
template <typename T>
absl::StatusOr<std::unique_ptr<PrivateTrainer>> MakeDpSgd(
    const BuiltinTrainerOptions<T>& options);

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_DP_SGD_H_
