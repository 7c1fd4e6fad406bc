// The stages of the aggregation pipeline that follow the server optimizer.
#ifndef PARLEY_SERVER_AGGREGATORS_STEP_FILTER_H_
#define PARLEY_SERVER_AGGREGATORS_STEP_FILTER_H_

#include <string>

#include "absl/status/statusor.h"
#include "common/model/parameters.h"
#include "server/aggregators/checkpointable.h"

namespace parley {

// Adjusts each step of the model in place. Thread-compatible.
class StepFilter : public Checkpointable {
 public:
  // Sees the model before a step, which may then fail to take place.
  virtual void BeforeStep(const ParameterVector& /*model*/) {}

  // Adjusts the finite model after a step. Returns an encoding of the adjusted
  // step from which clients can compute the model, or an empty string if there
  // is none. Returns an error if the step is too large; the model and the
  // filter's state are then unspecified.
  virtual absl::StatusOr<std::string> AfterStep(ParameterVector& model) = 0;
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_STEP_FILTER_H_
