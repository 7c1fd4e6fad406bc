#include "client/program/bridge_dp_sgd.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "client/sdk/dp_sgd.h"
#include "client/session/hooks.h"
#include "common/base/status_macros.h"
#include "common/config/dp_target.h"
#include "common/config/local_options.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/features/dp_plan.h"
#include "common/features/rules/validate.h"
#include "common/model/clipped_sum.h"

namespace parley {
namespace {

// The answer to one call must fit into a frame.
constexpr int64_t kUnitsPerEvaluation = 1 << 16;

absl::StatusOr<v1::BridgeResult> AskForUnits(Bridge& bridge, int32_t part,
                                             const v1::RunConfig& config) {
  PARLEY_RETURN_IF_ERROR(CheckRun(config));
  v1::BridgeRequest request;
  *request.mutable_count_units()->mutable_config() = config;
  request.mutable_count_units()->set_part(part);
  PARLEY_ASSIGN_OR_RETURN(v1::BridgeResult counts, bridge.Call(request));
  if (counts.training_units() < 0 || counts.held_out_units() < 0) {
    return absl::InternalError("the script has counted fewer than 0 units");
  }
  return counts;
}

template <typename T>
BuiltinTrainerOptions<T> StepOptionsOf(const v1::LocalAlgorithm& local) {
  BuiltinTrainerOptions<T> options;
  options.solver = SolverOptionsOf(local);
  options.step_size = [step_size = local.step_size()](int64_t round,
                                                      int64_t steps) {
    return StepSizeOf(step_size, round, steps);
  };
  return options;
}

template <typename T>
class BridgeDpSgd final : public DpSgd<T> {
 public:
  BridgeDpSgd(Bridge* bridge, uint64_t run, const v1::RunConfig& config,
              const v1::BridgeResult& counts, int64_t elements)
      : DpSgd<T>(StepOptionsOf<T>(config.local()),
                 Units(counts.training_units(), {})),
        bridge_(bridge),
        run_(run),
        held_out_units_(counts.held_out_units()),
        max_loss_(MaxUnitLoss(config.privacy().dp())),
        model_(DTypeOf<T>(), elements),
        sum_(DTypeOf<T>(), elements) {}

  // A script need not be deterministic, and whether a repeat gives the same
  // answer could depend on a row. So no work is repeated for free.
  const std::string& RowsDigest() override { return digest_ = RandomKey(); }

  absl::StatusOr<UnitEvaluation> EvaluateUnits(
      const TrainTask& task, const ParameterVector& parameters) override {
    UnitEvaluation total = {.units = held_out_units_ * kCountScale};
    for (int64_t next = 0; next < held_out_units_;) {
      v1::BridgeRequest request;
      v1::BridgeUnits& asked = *request.mutable_evaluate_units();
      while (next < held_out_units_ &&
             asked.units_size() < kUnitsPerEvaluation) {
        asked.add_units(next++);
      }
      PARLEY_ASSIGN_OR_RETURN(const v1::BridgeResult result,
                              Call(task, parameters.As<T>(), asked, request));
      if (result.unit_losses_size() != asked.units_size() ||
          result.unit_accuracies_size() != asked.units_size()) {
        return absl::InternalError("the script has evaluated other units");
      }
      for (int i = 0; i < asked.units_size(); ++i) {
        total.correct += FractionToCount(result.unit_accuracies(i));
        total.loss += FractionToCount(result.unit_losses(i) / max_loss_);
      }
    }
    return total;
  }

 private:
  absl::Status SumGradients(const TrainTask& task,
                            absl::Span<const int64_t> batch, double clip_norm,
                            absl::Span<const T> w, absl::Span<T> sum) override {
    v1::BridgeRequest request;
    v1::BridgeUnits& asked = *request.mutable_sum_gradients();
    asked.mutable_units()->Add(batch.begin(), batch.end());
    asked.set_clip_norm(kClippedFraction * clip_norm);
    PARLEY_RETURN_IF_ERROR(sum_.Share());
    std::ranges::fill(sum_.As<T>(), T{0});
    PARLEY_RETURN_IF_ERROR(Call(task, w, asked, request).status());
    std::ranges::copy(sum_.As<T>(), sum.begin());
    return absl::OkStatus();
  }

  // Completes `asked`, which is a part of `request`, and makes the call. The
  // script's progress is not passed on, because it depends on the batch.
  absl::StatusOr<v1::BridgeResult> Call(const TrainTask& task,
                                        absl::Span<const T> w,
                                        v1::BridgeUnits& asked,
                                        const v1::BridgeRequest& request) {
    asked.mutable_task()->set_run(run_);
    asked.mutable_task()->set_round(task.round);
    asked.mutable_task()->set_client(task.client);
    PARLEY_CHECK(std::ssize(w) == model_.elements());
    PARLEY_RETURN_IF_ERROR(model_.Share());
    std::ranges::copy(w, model_.As<T>().begin());
    std::vector<const ParameterVector*> memory = {&model_};
    if (request.has_sum_gradients()) memory.push_back(&sum_);
    absl::StatusOr<v1::BridgeResult> result =
        bridge_->Call(request, {.memory = memory, .cancelled = task.cancelled});
    if (task.cancelled != nullptr && *task.cancelled) {
      // A script that ignores the cancellation may still write to the old one.
      sum_ = ParameterVector(DTypeOf<T>(), sum_.elements());
      return absl::CancelledError("the task was cancelled");
    }
    return result;
  }

  Bridge* const bridge_;
  const uint64_t run_;
  const int64_t held_out_units_;
  const double max_loss_;
  ParameterVector model_;  // These two are shared with the script.
  ParameterVector sum_;
  std::string digest_;
};

class PrivateBridgeTrainer final : public Trainer {
 public:
  PrivateBridgeTrainer(std::unique_ptr<Trainer> script, Bridge* bridge,
                       uint64_t run, int32_t part, v1::RunConfig config)
      : script_(std::move(script)),
        bridge_(bridge),
        run_(run),
        part_(part),
        config_(std::move(config)) {}

  absl::Status Begin(const TrainerStart& start) override {
    PARLEY_ASSIGN_OR_RETURN(const v1::BridgeResult counts,
                            AskForUnits(*bridge_, part_, config_));
    PARLEY_RETURN_IF_ERROR(script_->Begin(start));
    PARLEY_ASSIGN_OR_RETURN(const DpPlan plan, PlanDp(config_));
    steps_ = plan.steps;
    const int64_t elements = start.spec.elements();
    if (start.spec.dtype() == DType::kFloat32) {
      trainer_ = std::make_unique<BridgeDpSgd<float>>(bridge_, run_, config_,
                                                      counts, elements);
    } else {
      trainer_ = std::make_unique<BridgeDpSgd<double>>(bridge_, run_, config_,
                                                       counts, elements);
    }
    return absl::OkStatus();
  }

  int64_t PlannedSteps() const override { return steps_; }
  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    ParameterVector&) override {
    return OnlyWithNoise();
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return OnlyWithNoise();
  }
  PrivateTrainer* AsPrivate() override { return trainer_.get(); }

 private:
  static absl::Status OnlyWithNoise() {
    return absl::FailedPreconditionError(
        "with privacy.dp, this client uses its rows only with noise");
  }

  const std::unique_ptr<Trainer> script_;
  Bridge* const bridge_;
  const uint64_t run_;
  const int32_t part_;
  const v1::RunConfig config_;
  int64_t steps_ = 0;
  std::unique_ptr<PrivateTrainer> trainer_;  // Null until Begin.
};

}  // namespace

std::unique_ptr<Trainer> MakePrivateBridgeTrainer(
    std::unique_ptr<Trainer> script, Bridge* bridge, uint64_t run, int32_t part,
    v1::RunConfig config) {
  return std::make_unique<PrivateBridgeTrainer>(std::move(script), bridge, run,
                                                part, std::move(config));
}

absl::StatusOr<ExactCounts> CountScriptsUnits(
    Bridge* bridge, int32_t part, const v1::RunConfig& config,
    const v1::SurveyQuestion& question) {
  if (!ProtectsRows(config)) return InvalidSurveyQuestion();
  PARLEY_ASSIGN_OR_RETURN(const v1::BridgeResult counts,
                          AskForUnits(*bridge, part, config));
  return HooksOf<SessionHooks>().tables.count_units(counts.training_units(),
                                                    config, question);
}

}  // namespace parley
