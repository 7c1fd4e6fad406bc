#include "tests/faults/farm_trainer.h"

#include <cmath>
#include <limits>

namespace parley {

absl::StatusOr<TrainResult> FarmTrainer::Train(const TrainTask& task,
                                               ParameterVector& w) {
  world_->Spend(absl::Seconds(1 + (7 * client_ + 5 * task.round) % 20));
  TrainResult result{
      .examples = client_ + 1.0,
      .local_steps = 1,
      .metrics = {{"loss", 1.0 / static_cast<double>(task.round)}}};
  Training training = {task.round, result.examples};
  training.before.assign(w.As<float>().begin(), w.As<float>().end());
  const auto growth = task.values.find("growth");
  const double step = static_cast<double>((client_ + 1) * task.round) *
                      (growth == task.values.end() ? 1 : growth->second);
  for (float& x : w.As<float>()) {
    x = 0.5F * x + static_cast<float>(step) + offset_;
  }
  if (task.gradient_correction != nullptr) {
    result.step_size = 0.25;
    for (size_t i = 0; i < w.As<float>().size(); ++i) {
      w.As<float>()[i] -= 0.25F * task.gradient_correction->As<float>()[i];
    }
  }
  training.after.assign(w.As<float>().begin(), w.As<float>().end());
  on_trained_(std::move(training));
  if (!*lies_) return result;
  switch (lie_++ % 3) {
    case 0:
      w.As<float>()[0] = std::numeric_limits<float>::infinity();
      break;
    case 1:
      result.examples = 1e300;
      break;
    default:
      result.examples = std::nan("");
  }
  return result;
}

absl::StatusOr<TrainResult> FarmTrainer::Evaluate(const TrainTask&,
                                                  const ParameterVector&) {
  world_->Spend(absl::Seconds(1 + 8 * client_));
  return TrainResult{.examples = 1, .metrics = {{"loss", 1}}};
}

}  // namespace parley
