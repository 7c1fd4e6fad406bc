#include "modules/governance/client/gate/gated_trainer.h"

#include <gtest/gtest.h>

#include <memory>

#include "common/model/shared_loss.h"

namespace parley {
namespace {

// Each of its rows counts ten times, and it reports the task's smallest batch.
class WeightedTrainer final : public Trainer {
 public:
  explicit WeightedTrainer(double rows) : rows_(rows) {}

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    return Evaluate(task, parameters);
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask& task,
                                       const ParameterVector&) override {
    return TrainResult{.examples = 10 * rows_,
                       .local_steps = task.min_batch_rows,
                       .metrics = {{kRowWeight, 10}}};
  }

 private:
  const double rows_;
};

std::unique_ptr<Trainer> Gated(double rows) {
  DisclosureRules rules;
  rules.apply = true;
  rules.min_persons = 10;
  return WithGate(std::make_unique<WeightedTrainer>(rows), rules, 10,
                  Coverage());
}

TEST(GatedTrainerTest, ClassWeightsDoNotCountAsRows) {
  ParameterVector parameters(DType::kFloat32, 1);
  EXPECT_FALSE(Gated(9)->Train({}, parameters).ok());
  EXPECT_FALSE(Gated(9)->Evaluate({}, parameters).ok());
  EXPECT_TRUE(Gated(10)->Train({}, parameters).ok());
}

TEST(GatedTrainerTest, AnEvaluationKnowsTheSmallestCountThatItMayTell) {
  const ParameterVector parameters(DType::kFloat32, 1);
  EXPECT_EQ(Gated(10)->Evaluate({}, parameters)->local_steps, 10);
}

}  // namespace
}  // namespace parley
