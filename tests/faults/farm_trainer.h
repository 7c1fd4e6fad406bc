// What the farm's clients train.
#ifndef PARLEY_TESTS_FAULTS_FARM_TRAINER_H_
#define PARLEY_TESTS_FAULTS_FARM_TRAINER_H_

#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "client/sdk/trainer.h"
#include "parley/v1/run.pb.h"
#include "tools/sim/world.h"

namespace parley {

// What a trainer has computed.
struct Training {
  int64_t round = 0;
  double examples = 0;
  std::vector<float> before = {};
  std::vector<float> after = {};
};

// Takes up to 20 s for a round, and so sometimes longer than a lease; what
// comes out depends on the model, the round and the client alone. While `*lies`
// it answers what no trainer can have computed. It adds `offset` to each
// number, and multiplies its step by the round's value "growth", if there is
// one.
class FarmTrainer final : public Trainer {
 public:
  FarmTrainer(World* world, int client, const bool* lies, float offset,
              std::function<void(Training)> on_trained)
      : world_(world),
        client_(client),
        lies_(lies),
        offset_(offset),
        on_trained_(std::move(on_trained)) {}

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& w) override;
  absl::StatusOr<TrainResult> Evaluate(const TrainTask& task,
                                       const ParameterVector& w) override;

 private:
  World* const world_;
  const int client_;
  const bool* const lies_;
  const float offset_;
  const std::function<void(Training)> on_trained_;
  int lie_ = 0;
};

// Returns the built-in trainer of model.trees, with 20 rows that depend only on
// the client. Each of its answers takes a few seconds.
absl::StatusOr<std::unique_ptr<Trainer>> MakeFarmTreeTrainer(
    World* world, int client, const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_TESTS_FAULTS_FARM_TRAINER_H_
