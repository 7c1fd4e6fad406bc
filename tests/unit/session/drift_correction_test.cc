#include "client/tasks/drift_correction.h"

#include <gtest/gtest.h>

#include <memory>

#include "common/model/shared_loss.h"
#include "tests/support/status_matchers.h"

namespace parley::drift_correction_test {
namespace {

// What a site is told, and how its rounds go.
struct Script {
  double shift = 0;
  double loss = 1;
  bool classifies = false;
};

// Its steps always lower the one parameter by 1.
class DriftingTrainer final : public Trainer {
 public:
  explicit DriftingTrainer(Script* script) : script_(*script) {}

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    script_.shift = task.shift == nullptr ? 0 : task.shift->As<double>()[0];
    parameters.As<double>()[0] -= 1;
    return TrainResult{.examples = 1,
                       .metrics = {{"loss", script_.loss}, {kFirstLoss, 1}},
                       .step_size = 0.1,
                       .took_shift = task.shift != nullptr,
                       .classifies = script_.classifies};
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return absl::UnimplementedError("no rows");
  }

 private:
  Script& script_;
};

class DriftCorrectionTest : public ::testing::Test {
 protected:
  void SetUp() override {
    v1::RunConfig config;
    config.set_correct_drift(true);
    trainer_ = WithDriftCorrection(std::make_unique<DriftingTrainer>(&script_),
                                   config);
    ASSERT_OK(trainer_->Begin({.spec = ParameterSpec()}));
  }

  // The other sites hold the shared model at 5. Returns the round's shift.
  double Round(bool has_counted = true) {
    ParameterVector model(DType::kFloat64, 1);
    model.As<double>()[0] = 5;
    TrainTask task;
    task.round = ++round_;
    task.state_round = round_ - (has_counted ? 1 : 2);
    EXPECT_OK(trainer_->Train(task, model).status());
    return script_.shift;
  }

  void Settle() {
    while (round_ < 40) Round();
  }

  Script script_;
  std::unique_ptr<Trainer> trainer_;
  int64_t round_ = 0;
};

TEST_F(DriftCorrectionTest, RemovesAllDriftOfALinearModel) {
  Settle();
  EXPECT_NEAR(Round(), 1, 1e-9);
}

TEST_F(DriftCorrectionTest, HalvesTheShiftOfARegressionWhoseLossRises) {
  Settle();
  script_.loss = 2;
  Round();
  script_.loss = 1;
  EXPECT_NEAR(Round(), 0.5, 1e-9);
  EXPECT_NEAR(Round(), 0.75, 1e-9);
}

TEST_F(DriftCorrectionTest, KeepsAClassifiersShiftAfterAnEasyFirstBatch) {
  script_.classifies = true;
  script_.loss = 2;
  Settle();
  EXPECT_NEAR(Round(), 1, 1e-9);
}

TEST_F(DriftCorrectionTest, StartsAgainAfterARoundThatHasNotCounted) {
  Settle();
  EXPECT_EQ(Round(/*has_counted=*/false), 0);
  EXPECT_NEAR(Round(), 0.5, 1e-9);
}

}  // namespace
}  // namespace parley::drift_correction_test
