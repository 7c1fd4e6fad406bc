// A site's own training loop, in virtual time.
#ifndef PARLEY_TESTS_RULES_VIRTUAL_LOOP_H_
#define PARLEY_TESTS_RULES_VIRTUAL_LOOP_H_

#include <gtest/gtest.h>

#include <utility>

#include "client/sdk/loop_trainer.h"
#include "tests/rules/federation.h"

namespace parley::rules {

inline float ChangeOf(int64_t element) {
  return static_cast<float>(element % 5 + 1);
}

// All sites make the same change, so the result does not depend on who counts.
class ConstantLoop final : public Trainer, private LoopTrainer {
 public:
  // The first fragment changes `first` times as much as the others.
  ConstantLoop(World* world, absl::Duration time, float first)
      : world_(*world), time_(time), first_(first) {}
  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    ParameterVector&) override {
    return absl::InternalError("unexpected training");
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return absl::InternalError("unexpected evaluation");
  }
  LoopTrainer* AsLoop() override { return this; }

 private:
  absl::StatusOr<TrainResult> TrainFragment(const TrainTask& task,
                                            const Exchange& exchange) override {
    EXPECT_NE(std::exchange(round_, task.round), task.round)
        << "a loop cannot repeat a round";
    world_.Spend(time_);
    for (int64_t i = exchange.begin; i < exchange.end; ++i) {
      exchange.trained.As<float>()[i - exchange.begin] =
          exchange.model.As<float>()[i] +
          ChangeOf(i) * (exchange.begin == 0 ? first_ : 1);
    }
    return TrainResult{.examples = 2, .local_steps = 2};
  }
  void End(const absl::Status&) override {}

  World& world_;
  const absl::Duration time_;
  const float first_;
  int64_t round_ = 0;
};

}  // namespace parley::rules

#endif  // PARLEY_TESTS_RULES_VIRTUAL_LOOP_H_
