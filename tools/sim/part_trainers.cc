#include "tools/sim/part_trainers.h"

#include <utility>

#include "client/session/config_trainer.h"
#include "common/base/status_macros.h"
#include "common/config/local_options.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/setup/build.h"
#include "tools/sim/faulty_trainer.h"

namespace parley {
namespace {

// Is made, rows and all, at its first task.
class LateTrainer final : public Trainer {
 public:
  LateTrainer(std::shared_ptr<const MakeTrainer> make, int64_t part)
      : make_(std::move(make)), part_(part) {}

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    PARLEY_RETURN_IF_ERROR(Make());
    return trainer_->Train(task, parameters);
  }
  absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) override {
    PARLEY_RETURN_IF_ERROR(Make());
    return trainer_->Evaluate(task, parameters);
  }

 private:
  absl::Status Make() {
    if (trainer_ == nullptr) {
      PARLEY_ASSIGN_OR_RETURN(trainer_, (*make_)(part_));
    }
    return absl::OkStatus();
  }

  const std::shared_ptr<const MakeTrainer> make_;
  const int64_t part_;
  std::unique_ptr<Trainer> trainer_;
};

// Whether many clients are never asked, and a part's rows can be had without
// those of the others: generated ones, which nobody evaluates on. A
// LateTrainer cannot be private, because AsPrivate cannot report an error.
bool LeavesPartsUnused(const v1::RunConfig& config, const DataPlan& plan) {
  const double tasks = static_cast<double>(config.cohort().max()) *
                       static_cast<double>(config.stop().rounds());
  const int64_t parts = config.data().partition().parts();
  return PathsOf(plan.source).empty() && plan.held_out == 0 &&
         !config.has_gossip() && !ProtectsRows(config) &&
         !config.has_faults() && !SendsNoUpdates(config) &&
         config.cohort().max() < parts && tasks > 0 &&
         tasks < 2.0 * static_cast<double>(parts);
}

template <typename T>
absl::StatusOr<MakeTrainer> LateTrainers(const v1::RunConfig& config,
                                         BuiltinTrainerOptions<T> common,
                                         const DataPlan& plan) {
  PARLEY_ASSIGN_OR_RETURN(PlannedData data, PlannedDataOf(config));
  PARLEY_RETURN_IF_ERROR(
      CheckDenseSize(static_cast<int64_t>(data.targets.size()), data.features));
  PARLEY_ASSIGN_OR_RETURN(common.solver.class_weights,
                          ClassWeightsOf(config, data.class_rows));
  const auto planned = std::make_shared<const PlannedData>(std::move(data));
  const auto make = std::make_shared<const MakeTrainer>(
      [common, plan,
       planned](int64_t part) -> absl::StatusOr<std::unique_ptr<Trainer>> {
        PARLEY_ASSIGN_OR_RETURN(PartData<T> rows,
                                LoadPart<T>(plan, *planned, part));
        BuiltinTrainerOptions<T> options = common;
        options.train = std::move(rows.train);
        return MakeBuiltinTrainer(std::move(options));
      });
  return [make,
          planned](int64_t part) -> absl::StatusOr<std::unique_ptr<Trainer>> {
    // What is wrong with the data is told before the first round.
    if (part == 0 || planned->partition[part].empty()) return (*make)(part);
    return std::make_unique<LateTrainer>(make, part);
  };
}

template <typename T>
absl::StatusOr<MakeTrainer> BuiltinTrainers(const v1::RunConfig& config,
                                            Executor* executor) {
  PARLEY_ASSIGN_OR_RETURN(BuiltinTrainerOptions<T> common,
                          BuiltinOptionsOf<T>(config));
  PARLEY_ASSIGN_OR_RETURN(const DataPlan plan, DataPlanOf(config));
  if (LeavesPartsUnused(config, plan))
    return LateTrainers(config, common, plan);
  PARLEY_ASSIGN_OR_RETURN(Partitioned<T> parts,
                          LoadAllParts<T>(config, executor));
  PARLEY_ASSIGN_OR_RETURN(common.solver.class_weights,
                          ClassWeightsOf(config, parts.class_rows()));
  // Shared: the function is copied.
  auto shared = std::make_shared<const Partitioned<T>>(std::move(parts));
  return [common, shared, config](int64_t client) {
    BuiltinTrainerOptions<T> options = common;
    options.train = shared->train(client);
    // The scores of faulty clients' own models would hide those of the others.
    if (IsFaulty(config, client)) {
      return MakeFaultyTrainer(config, std::move(options));
    }
    options.held_out = shared->held_out(client);
    return MakeBuiltinTrainer(std::move(options));
  };
}

}  // namespace

absl::StatusOr<MakeTrainer> PartTrainers(const v1::RunConfig& config,
                                         Executor* executor) {
  return DTypeOf(config) == DType::kFloat32
             ? BuiltinTrainers<float>(config, executor)
             : BuiltinTrainers<double>(config, executor);
}

}  // namespace parley
