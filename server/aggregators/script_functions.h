// The functions that a script, such as the Python package, provides for a
// coordinator: aggregation and central evaluation.
#ifndef PARLEY_SERVER_AGGREGATORS_SCRIPT_FUNCTIONS_H_
#define PARLEY_SERVER_AGGREGATORS_SCRIPT_FUNCTIONS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/base/executor.h"
#include "common/model/parameters.h"
#include "parley/v1/run.pb.h"
#include "server/aggregators/aggregator.h"
#include "server/strategies/strategy.h"

namespace parley {

class Bridge;

// Returns whether the run's strategy is the script's. One of `strategies` with
// the same name takes precedence.
bool ScriptAggregates(const v1::RunConfig& config,
                      absl::Span<const CustomStrategy> strategies);

// For a coordinator without a script: returns FailedPrecondition if the run
// needs one of its functions.
absl::Status CheckNeedsNoScript(const v1::RunConfig& config,
                                absl::Span<const CustomStrategy> strategies);

// Calls the functions for one run, and holds the state of its strategy. Each
// call blocks until the script answers. It returns FailedPrecondition if the
// function fails or its result is invalid, Aborted if the script has ended,
// and Cancelled if it was interrupted. Thread-compatible.
class ScriptFunctions {
 public:
  // Borrows `bridge` and `executor`; the latter may be null. `spec` has no
  // LOCAL tensors. Fails if there is no shared memory.
  static absl::StatusOr<std::unique_ptr<ScriptFunctions>> Create(
      Bridge* bridge, ParameterSpec spec, Executor* executor);

  // Announces the run. The script refuses it if it lacks a function.
  absl::Status Begin(const v1::RunConfig& config);

  // Returns the next model, which is finite and has the COPY tensors of the
  // first update. `updates` is not empty. A failure leaves state() unchanged.
  absl::StatusOr<ParameterVector> Aggregate(
      int64_t round, const ParameterVector& model,
      absl::Span<const Contribution> updates);

  // Returns the model's metrics: at least one, and all finite.
  absl::StatusOr<std::map<std::string, double>> Evaluate(
      int64_t round, const ParameterVector& model);

  // The strategy's state: bytes that only the script interprets.
  const ParameterVector& state() const { return state_; }
  // Replaces it with `bytes` bytes, which `read` writes to its argument.
  absl::Status LoadState(uint64_t bytes,
                         absl::FunctionRef<absl::Status(char*)> read);

 private:
  ScriptFunctions(Bridge* bridge, ParameterSpec spec, Executor* executor);

  // Writes the model that a client has trained from `model` to `out`.
  void DecodeTrained(const Contribution& update, const ParameterVector& model,
                     char* out) const;

  Bridge& bridge_;
  const ParameterSpec spec_;
  Executor* const executor_;
  ParameterVector state_;      // Shared.
  ParameterVector evaluated_;  // Shared, and reused by each evaluation.
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_SCRIPT_FUNCTIONS_H_
