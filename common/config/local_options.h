// Converts a run's `local` section to what the local solver takes.
#ifndef PARLEY_COMMON_CONFIG_LOCAL_OPTIONS_H_
#define PARLEY_COMMON_CONFIG_LOCAL_OPTIONS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/model/lbfgs.h"
#include "common/model/local_solver.h"
#include "parley/v1/run.pb.h"

namespace parley {

// All functions take settings that have their defaults filled in.

// Returns the options of the gradient steps. exact_prox and newton take none.
LocalSolverOptions SolverOptionsOf(const v1::LocalAlgorithm& local);

// Requires local.lbfgs, and a model whose features and classes are stated.
LbfgsOptions LbfgsOptionsOf(const v1::RunConfig& config);

bool HasClassWeights(const v1::LocalAlgorithm& local);

// Returns each class's weight in the loss, or an empty list if all are 1.
// `class_rows` is the number of rows of each class, which BALANCED needs.
// StateFacts must have been applied to `config`. Returns InvalidArgument if
// local.class_weights does not have one entry for each class.
absl::StatusOr<std::vector<double>> ClassWeightsOf(
    const v1::RunConfig& config, std::vector<int64_t> class_rows);

// Returns BALANCED's weights for classes with these counts or shares.
std::vector<double> BalancingWeights(const std::vector<double>& counts);

// Returns whether the step size is divided by the client's number of steps.
inline bool DividesStepSize(const v1::StepSize& step_size) {
  return step_size.has_over_steps() || step_size.has_loss_normalised();
}

// Returns the local step size η in `round`, from 1, of a client that takes
// `local_steps` steps (PlannedSteps): the formulas of run.proto with
// t = round − 1, but without the f of loss_normalised.
double StepSizeOf(const v1::StepSize& step_size, int64_t round,
                  int64_t local_steps);

// Returns why centralized descent cannot take the clients' steps, or an empty
// string if it can.
std::string WhyNotCentralized(const v1::LocalAlgorithm& local);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_LOCAL_OPTIONS_H_
