// The base of trainers that change only some calls of another one.
#ifndef PARLEY_CLIENT_SDK_FORWARDING_TRAINER_H_
#define PARLEY_CLIENT_SDK_FORWARDING_TRAINER_H_

#include <cstdint>
#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/sdk/trainer.h"

namespace parley {

class ForwardingTrainer : public Trainer {
 public:
  explicit ForwardingTrainer(std::unique_ptr<Trainer> inner)
      : inner_(std::move(inner)) {}

  absl::Status Accepts(const ParameterSpec& spec) const override {
    return inner_->Accepts(spec);
  }
  absl::Status Begin(const TrainerStart& start) override {
    return inner_->Begin(start);
  }
  int64_t PlannedSteps() const override { return inner_->PlannedSteps(); }
  bool KeepsOptimizerState() const override {
    return inner_->KeepsOptimizerState();
  }
  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    return inner_->Train(task, parameters);
  }
  absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) override {
    return inner_->Evaluate(task, parameters);
  }
  PrivateTrainer* AsPrivate() override { return inner_->AsPrivate(); }
  MessageResponder* AsResponder() override { return inner_->AsResponder(); }
  LoopTrainer* AsLoop() override { return inner_->AsLoop(); }
  SumTrainer* AsSums() override { return inner_->AsSums(); }

 private:
  const std::unique_ptr<Trainer> inner_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_FORWARDING_TRAINER_H_
