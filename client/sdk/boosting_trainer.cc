#include "client/sdk/boosting_trainer.h"

#include <type_traits>
#include <utility>

#include "common/trees/tree_trainer.h"

namespace parley {
namespace {

class BoostingTrainer final : public Trainer {
 public:
  BoostingTrainer(const BuiltinTrainerOptions<float>& options,
                  std::unique_ptr<Trainer> evaluator)
      : trees_(*options.trees, options.train, options.held_out,
               options.measures),
        evaluator_(std::move(evaluator)) {}

  absl::Status Accepts(const ParameterSpec& spec) const override {
    return evaluator_->Accepts(spec);
  }
  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    ParameterVector&) override {
    return absl::FailedPreconditionError("model.trees takes no gradient steps");
  }
  absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) override {
    return evaluator_->Evaluate(task, parameters);
  }
  PrivateTrainer* AsPrivate() override { return evaluator_->AsPrivate(); }
  TreeTrainer* AsTrees() override { return &trees_; }

 private:
  TreeTrainer trees_;
  const std::unique_ptr<Trainer> evaluator_;
};

}  // namespace

template <typename T>
std::unique_ptr<Trainer> WithTrees(const BuiltinTrainerOptions<T>& options,
                                   std::unique_ptr<Trainer> evaluator) {
  if constexpr (std::is_same_v<T, float>) {
    if (options.trees) {
      return std::make_unique<BoostingTrainer>(options, std::move(evaluator));
    }
  }
  return evaluator;
}

template std::unique_ptr<Trainer> WithTrees(const BuiltinTrainerOptions<float>&,
                                            std::unique_ptr<Trainer>);
template std::unique_ptr<Trainer> WithTrees(
    const BuiltinTrainerOptions<double>&, std::unique_ptr<Trainer>);

}  // namespace parley
