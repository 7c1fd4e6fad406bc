#include "tests/faults/farm_trainer.h"

#include <cmath>
#include <limits>

#include "client/session/config_trainer.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

class SlowTreeTrainer final : public Trainer {
 public:
  SlowTreeTrainer(World* world, int client, std::unique_ptr<Trainer> trainer)
      : world_(world), client_(client), trainer_(std::move(trainer)) {}

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& w) override {
    return trainer_->Train(task, w);
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask& task,
                                       const ParameterVector& w) override {
    return trainer_->Evaluate(task, w);
  }
  SumTrainer* AsSums() override {
    world_->Spend(absl::Seconds(1 + client_));
    return trainer_->AsSums();
  }

 private:
  World* const world_;
  const int client_;
  const std::unique_ptr<Trainer> trainer_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Trainer>> MakeFarmTreeTrainer(
    World* world, int client, const v1::RunConfig& config) {
  RowsInMemory rows = {.features = 2};
  for (int row = 0; row < 20; ++row) {
    // Values that lie far apart need only a few sums to find their bins.
    const auto x = static_cast<float>(std::pow(-4000, row - 9));
    rows.values.insert(rows.values.end(), {x, (row + client) % 4 < 2 ? -x : x});
    rows.targets.push_back((row + client / 2) % 4 == 0 ? 1 : 0);
  }
  PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<Trainer> trainer,
                          MakeRowsTrainer(config, rows));
  return std::make_unique<SlowTreeTrainer>(world, client, std::move(trainer));
}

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
