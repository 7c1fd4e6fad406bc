// The run's model, and the pipeline through which a round's updates change it.
#ifndef PARLEY_SERVER_ROUND_MODEL_STORE_H_
#define PARLEY_SERVER_ROUND_MODEL_STORE_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/config/model_options.h"
#include "common/features/fragments.h"
#include "common/model/parameters.h"
#include "server/aggregators/aggregator.h"
#include "server/aggregators/step_filter.h"
#include "server/round/learning_watch.h"
#include "server/round/round_events.h"
#include "server/strategies/server_optimizer.h"
#include "server/transfer/staging.h"
#include "server/transfer/transfer_pipe.h"

namespace parley {

// The stages that a staged and decoded update passes through, in their order.
struct AggregationPipeline {
  // Weighs the updates for ModelStore::View. The aggregators may borrow it.
  std::unique_ptr<Strategy> strategy;
  // There is one for kModelPayload. Each of the others has a state of its name:
  // a tensor with the model's shape, which starts as zeros.
  std::map<std::string, std::unique_ptr<Aggregator>> aggregators;
  std::unique_ptr<ServerOptimizer> optimizer;
  // These elements bypass the optimizer and are averaged, because momentum
  // could make a running variance negative.
  std::vector<ElementRange> buffers;
  // The learned elements, unless the model has no others.
  std::vector<ElementRange> watched = {};
  // Only the last one's encoding of a step is used.
  std::vector<std::unique_ptr<StepFilter>> filters;
  // If there are several fragments, `filters` is empty or has one for each,
  // which sees only that fragment.
  std::vector<Fragment> fragments = {};
  bool travels_rounded = false;  // The wire has bfloat16 in either direction.
};

// It holds the model, the states and what the pipeline's stages keep.
// Thread-compatible; several threads may read the tensors while neither
// Aggregate nor Assign runs.
class ModelStore {
 public:
  // `spec` has no LOCAL tensors, and describes `start`.
  ModelStore(ParameterSpec spec, ParameterVector start,
             AggregationPipeline pipeline);

  const ParameterSpec& spec() const { return spec_; }
  // Downloads share the model, and some of them may be stuck.
  std::shared_ptr<const ParameterVector> model() const { return model_; }
  // Returns the model, a fragment of it or a state for each name.
  SharedTensors Tensors(const std::vector<std::string>& names) const;
  // Returns false once Aggregate has left a model that is not finite.
  bool whole() const { return whole_; }
  // Returns whether the model has buffers, and only those have changed.
  bool is_stuck() const { return learning_.is_stuck(); }

  // Returns the update's change of the model, as the strategy weighs it.
  UpdateView View(const StagedUpdate& update) const;

  // These call the method of Aggregator for each payload. The update must stay
  // in place until the next Settle, Aggregate or Discard.
  void Accumulate(const StagedUpdate& update, double scale = 1);
  bool settles() const;
  void Settle();
  void Discard();

  // Computes the model after `round` in place, and returns its hash. The
  // arguments are as in effect::Aggregate. Returns FailedPrecondition if the
  // result is not finite. If the model's aggregator fails, returns its error
  // and leaves the model unchanged.
  absl::StatusOr<uint64_t> Aggregate(int64_t round,
                                     const std::vector<StateRule>& rules = {},
                                     absl::Span<const double> factors = {});
  // Returns the encoded step of the latest Aggregate once, if there is one.
  std::string TakeStep() { return std::exchange(step_, {}); }
  // Returns the first warning of an aggregation, or an empty string.
  const std::string& warning() const { return warning_; }
  // Replaces the model's numbers from `first` on with finite values, and
  // returns its hash.
  uint64_t Assign(absl::Span<const double> values, int64_t first = 0);

  // Continues with copies of the tensors, so that their readers can keep them.
  void LeaveToReaders();

  // Returns what a checkpoint holds. It is valid until the next Aggregate.
  std::vector<CheckpointSection> Sections();
  absl::Status Restore(const CheckpointReader& checkpoint);

 private:
  // These apply an aggregator's report, and clear whole_ unless the result is
  // finite.
  template <typename T>
  absl::Status UpdateModel(int64_t round, absl::Span<const double> factors);
  template <typename T>
  absl::Status UpdateState(int64_t round, const StateRule& rule,
                           absl::Span<const double> factors);
  // Applies a change through the optimizer, or directly within the buffers.
  template <typename T>
  void Move(int64_t round, int64_t begin, absl::Span<const double> change);

  const ParameterSpec spec_;
  const AggregationPipeline pipeline_;
  std::shared_ptr<ParameterVector> model_;
  std::map<std::string, std::shared_ptr<ParameterVector>> states_;
  LearningWatch learning_;
  std::string step_;
  std::string warning_;
  bool whole_ = true;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_MODEL_STORE_H_
