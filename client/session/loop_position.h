// Follows how far the training loop of a gossip peer has come.
#ifndef PARLEY_CLIENT_SESSION_LOOP_POSITION_H_
#define PARLEY_CLIENT_SESSION_LOOP_POSITION_H_

#include <atomic>
#include <optional>

#include "client/sdk/forwarding_trainer.h"

namespace parley {

class LoopPosition final : public ForwardingTrainer {
 public:
  using ForwardingTrainer::ForwardingTrainer;

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    TrainTask own = task;
    own.fraction = &fraction_;
    fraction_ = 0;
    absl::StatusOr<TrainResult> result =
        ForwardingTrainer::Train(own, parameters);
    fraction_ = -1;
    ++rounds_;
    return result;
  }

  // Returns Heartbeat.loop_position. Thread-safe.
  std::optional<double> Get() const {
    const double fraction = fraction_;
    return fraction < 0 ? std::nullopt : std::optional(rounds_ + fraction);
  }

 private:
  std::atomic<double> fraction_ = -1;
  std::atomic<int> rounds_ = 0;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_LOOP_POSITION_H_
