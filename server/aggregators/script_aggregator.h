// Aggregates the model's updates with a script's function.
#ifndef PARLEY_SERVER_AGGREGATORS_SCRIPT_AGGREGATOR_H_
#define PARLEY_SERVER_AGGREGATORS_SCRIPT_AGGREGATOR_H_

#include <memory>
#include <vector>

#include "parley/v1/run.pb.h"
#include "server/aggregators/script_functions.h"
#include "server/aggregators/strategy_aggregator.h"

namespace parley {

// Hands all updates of a round to the script, which returns the next model.
class ScriptAggregator final : public Aggregator {
 public:
  // `strategy` only measures the updates for config.max_update_norm. It is
  // borrowed, like `executor`, which may be null.
  ScriptAggregator(std::shared_ptr<ScriptFunctions> script,
                   const v1::Aggregation& config, const Strategy* strategy,
                   const ParameterSpec& spec, Executor* executor);

  void Accumulate(const Contribution& contribution) override;
  bool settles() const override { return false; }
  // Returns the errors of ScriptFunctions::Aggregate.
  absl::Status Report(const Context& context, Sink sink) override;
  void Reset() override { updates_.clear(); }

  // Checkpoints hold the state of the script's strategy.
  void Save(std::vector<CheckpointSection>& sections) const override;
  absl::Status Restore(const CheckpointReader& checkpoint) override;

 private:
  template <typename T>
  void ReportModel(absl::Span<const T> next, absl::Span<const T> model,
                   Sink sink) const;

  const std::shared_ptr<ScriptFunctions> script_;
  const Strategy& strategy_;
  const ParameterSpec spec_;
  const StrategyAggregator bounds_;  // It never accumulates.
  const bool full_step_;  // The server optimizer adds exactly the change.
  std::vector<Contribution> updates_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_SCRIPT_AGGREGATOR_H_
