// Training that protects single rows or persons: DP-SGD (Abadi et al. 2016).
#ifndef PARLEY_CLIENT_SDK_PRIVATE_TRAINER_H_
#define PARLEY_CLIENT_SDK_PRIVATE_TRAINER_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/sdk/trainer.h"
#include "common/privacy/noise.h"

namespace parley {

struct PrivateSteps {
  // `planned_units` is the batch size by which each noised sum is divided.
  GaussianMechanism mechanism;
  double sampling_rate = 1;
  int64_t steps = 1;
  std::string key;  // Secret. It alone decides the batches and the noise.
};

// Sums over the held-out units, in units of 1 / kCountScale. One unit adds at
// most one whole count to each.
struct UnitEvaluation {
  int64_t units = 0;
  int64_t correct = 0;  // Always 0 for a regression.
  // A unit's mean loss is cut off at MaxUnitLoss, and then divided by that.
  int64_t loss = 0;
};

// A unit is a row, or all rows of one person. No method fails, or takes another
// path that the coordinator could see, because of the values in a row. One call
// at a time.
class PrivateTrainer {
 public:
  virtual ~PrivateTrainer() = default;

  // Returns a SHA-256 of all rows and of the units that they belong to. Work
  // that is repeated with the same digest gets the same key, and is free. If
  // the trainer cannot promise the same result, it returns a new random digest.
  virtual const std::string& RowsDigest() = 0;

  // Takes the steps on `parameters` in place, each with all of its noise.
  virtual absl::Status TrainPrivately(const TrainTask& task,
                                      const PrivateSteps& steps,
                                      ParameterVector& parameters) = 0;

  // Computes one plain step with a share of the noise. Writes the change of the
  // parameters to `change`, which has their size, as NoiseToIntegers does.
  // Returns the change that the integer 1 stands for, which may be negative.
  virtual absl::StatusOr<double> ShareStep(const TrainTask& task,
                                           const PrivateSteps& step,
                                           const ParameterVector& parameters,
                                           ParameterVector& change) = 0;

  // The result has no noise yet.
  virtual absl::StatusOr<UnitEvaluation> EvaluateUnits(
      const TrainTask& task, const ParameterVector& parameters) = 0;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_PRIVATE_TRAINER_H_
