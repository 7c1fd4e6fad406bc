// Shares a trainer between a peer's rounds and its concurrent evaluations.
#ifndef PARLEY_CLIENT_PROGRAM_SHARED_TRAINER_H_
#define PARLEY_CLIENT_PROGRAM_SHARED_TRAINER_H_

#include "client/sdk/trainer.h"
#include "common/base/mutex.h"

namespace parley {

// Borrows the trainer and serializes all calls to it.
class SharedTrainer final : public Trainer {
 public:
  explicit SharedTrainer(Trainer* trainer) : trainer_(trainer) {}

  absl::Status Accepts(const ParameterSpec& spec) const override {
    MutexLock lock(mu_);
    return trainer_->Accepts(spec);
  }
  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    MutexLock lock(mu_);
    return trainer_->Train(task, parameters);
  }
  absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) override {
    MutexLock lock(mu_);
    return trainer_->Evaluate(task, parameters);
  }
  // Calls to the result are not serialized.
  PrivateTrainer* AsPrivate() override {
    MutexLock lock(mu_);
    return trainer_->AsPrivate();
  }
  SumTrainer* AsSums() override {
    MutexLock lock(mu_);
    return trainer_->AsSums();
  }

 private:
  mutable Mutex mu_;
  Trainer* const trainer_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_SHARED_TRAINER_H_
