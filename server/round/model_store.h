// The run's model, the sum of the round's updates, and how the one becomes the
// next of the other.
#ifndef PARLEY_SERVER_ROUND_MODEL_STORE_H_
#define PARLEY_SERVER_ROUND_MODEL_STORE_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/executor.h"
#include "common/model/parameters.h"
#include "parley/v1/run.pb.h"
#include "server/aggregators/masked_sum.h"
#include "server/aggregators/script_functions.h"
#include "server/aggregators/strategy_aggregator.h"
#include "server/round/round_events.h"
#include "server/round/step_coder.h"
#include "server/store/checkpoint.h"
#include "server/strategies/server_optimizer.h"
#include "server/strategies/strategy.h"
#include "server/transfer/staging.h"
#include "server/transfer/transfer_pipe.h"

namespace parley {

// Memory: the model and at most a float64 sum of its size, whatever the number
// of clients, and what the optimizer keeps. Thread-compatible; model() may be
// read by many while Aggregate does not run.
class ModelStore {
 public:
  // `spec` has no LOCAL tensors; `start` is of it. InvalidArgument: the
  // strategy is unknown. A null executor: all on the caller's thread. `buffers`
  // are averaged whatever the server optimizer: with momentum a running
  // variance could end below 0. If `script` is not null, it is borrowed and
  // takes the place of the strategy.
  static absl::StatusOr<std::unique_ptr<ModelStore>> Create(
      const v1::Aggregation& config, absl::Span<const CustomStrategy> custom,
      ParameterSpec spec, ParameterVector start, Executor* executor,
      std::vector<ElementRange> buffers = {},
      ScriptFunctions* script = nullptr);

  // Adds a tensor of zeros with the model's shape, which payloads of that name
  // are aggregated into. Call it before anything is accumulated or restored.
  void AddState(const std::string& name);
  // From now on, updates are masked, and their states follow the model's change
  // in the order of the rules. Returns their sum, which the store owns.
  MaskedSum* ExpectMasked(SumLayout layout) {
    return &masked_.emplace(std::move(layout));
  }
  // From now on, updates have noise, which can make a variance negative.
  void ExpectNoise() { noised_ = true; }
  // From now on, the model moves only by steps that `codec` has coded. Call it
  // before anything is restored.
  void CodeSteps(Codec codec) { coder_.emplace(std::move(codec)); }
  // Returns the coded step of the latest Aggregate once, if steps are coded.
  std::string TakeStep() { return std::exchange(step_, {}); }
  // Returns the model, or a state, for each name.
  SharedTensors Tensors(const std::vector<std::string>& names) const;

  const ParameterSpec& spec() const { return spec_; }
  // Shared with downloads under way, some of which may be stuck.
  std::shared_ptr<const ParameterVector> model() const { return model_; }
  // False once an Aggregate has left a model that is not finite.
  bool whole() const { return whole_; }

  // The update as the strategy weighs it.
  UpdateView View(const StagedUpdate& update) const;
  // The update counts, and must stay in place until the next Settle, Aggregate
  // or Discard.
  void Accumulate(const StagedUpdate& update, double scale = 1);
  // False: there is no Settle, the strategy combines all updates at once.
  bool settles() const { return script_ == nullptr && aggregator_.settles(); }
  // Adds what was accumulated to the sum.
  void Settle();
  // Makes the model after `round`, from 1, in place, and returns its hash.
  // FailedPrecondition: it is not finite any more. If the script fails, returns
  // its error, and the model stays whole and unchanged. `factors` are as in
  // effect::Aggregate.
  absl::StatusOr<uint64_t> Aggregate(int64_t round,
                                     const std::vector<StateRule>& rules = {},
                                     absl::Span<const double> factors = {});
  // Replaces a float64 model with as many finite values, and returns its hash.
  uint64_t Assign(absl::Span<const double> values);
  void Discard();

  // Goes on in a copy: whoever reads the present one keeps it.
  void LeaveToReaders();

  // What a checkpoint holds; borrowed, valid until the next Aggregate.
  std::vector<CheckpointSection> Sections();
  absl::Status Restore(const CheckpointReader& checkpoint);

 private:
  struct State {
    std::shared_ptr<ParameterVector> values;
    std::unique_ptr<StrategyAggregator> aggregator;
  };

  ModelStore(std::unique_ptr<Strategy> strategy,
             std::unique_ptr<ServerOptimizer> optimizer, ParameterSpec spec,
             ParameterVector start, Executor* executor,
             std::vector<ElementRange> buffers, double max_update_norm);
  // Reports the aggregate of the payload of that index, as Aggregator::Report.
  void Report(
      size_t payload, StrategyAggregator& aggregator,
      absl::Span<const double> factors,
      absl::FunctionRef<void(MergeRule, int64_t, absl::Span<double>)> take);
  template <typename T>
  bool Step(int64_t round, absl::Span<const double> factors);
  // Steps towards the model that the script has returned.
  template <typename T>
  bool StepTo(int64_t round, const ParameterVector& next);
  template <typename T>
  void Move(int64_t round, int64_t begin, absl::Span<const double> change);

  const std::unique_ptr<Strategy> strategy_;
  const std::unique_ptr<ServerOptimizer> optimizer_;
  const ParameterSpec spec_;
  Executor* const executor_;
  StrategyAggregator aggregator_;
  std::map<std::string, State> states_;
  std::optional<MaskedSum> masked_;  // It takes the place of the aggregators.
  std::shared_ptr<ParameterVector> model_;
  const std::vector<ElementRange> buffers_;
  std::optional<StepCoder> coder_;
  std::string step_;
  bool noised_ = false;
  bool whole_ = true;

  ScriptFunctions* script_ = nullptr;
  std::vector<Contribution> for_script_;  // The round's updates.
  bool full_step_ = false;  // The optimizer adds exactly the change.
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_MODEL_STORE_H_
