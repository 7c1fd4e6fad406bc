// Repairs running variances that noise has made negative.
#ifndef PARLEY_SERVER_AGGREGATORS_VARIANCE_REFLECTOR_H_
#define PARLEY_SERVER_AGGREGATORS_VARIANCE_REFLECTOR_H_

#include <string>
#include <utility>

#include "common/model/parameters.h"
#include "server/aggregators/step_filter.h"

namespace parley {

// Takes the absolute value of the tensors whose names end in "running_var"
// (PyTorch) or "moving_variance" (Keras). Clamping to zero would instead make a
// normalization layer divide by almost nothing. It uses no client's data, so it
// costs no privacy.
class VarianceReflector final : public StepFilter {
 public:
  explicit VarianceReflector(ParameterSpec spec) : spec_(std::move(spec)) {}

  absl::StatusOr<std::string> AfterStep(ParameterVector& model) override;

 private:
  const ParameterSpec spec_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_VARIANCE_REFLECTOR_H_
