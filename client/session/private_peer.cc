#include "client/session/private_peer.h"

#include <algorithm>
#include <atomic>
#include <optional>
#include <utility>
#include <vector>

#include "client/session/discretion.h"
#include "client/tasks/failure_marks.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/wire/failure.h"
#include "common/wire/peer_metric_names.h"

namespace parley {
namespace {

template <typename T>
void AddNoisedUpdate(const ParameterVector& update, ParameterVector& model) {
  const auto values = model.As<T>();
  std::ranges::transform(values, update.As<T>(), values.begin(), std::plus());
}

class PrivatePeer final : public Trainer {
 public:
  PrivatePeer(std::unique_ptr<Trainer> trainer, std::shared_ptr<DpClient> dp,
              v1::RunConfig config, const ParameterSpec& spec,
              const DpPlan& plan)
      : dp_(std::move(dp)), config_(std::move(config)), plan_(plan) {
    bench_.trainer = std::move(trainer);
    bench_.spec = spec;
  }

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    evaluation_.reset();
    TrainResult result = {.examples = 1, .local_steps = plan_.steps};
    const auto output = Run(v1::TRAIN, task, parameters);
    // Rounds that were repeated from other models have been charged twice. The
    // others still need this peer to mix.
    if (CauseOf(output.status()).code() == v1::Cause::NO_UPDATES_LEFT) {
      result.metrics = {{kDpUpdates, plan_.updates}, {kDpExhausted, 1}};
      return result;
    }
    if (!output.ok()) return WithoutPrivateText(output.status());
    const auto add = parameters.dtype() == DType::kFloat32
                         ? AddNoisedUpdate<float>
                         : AddNoisedUpdate<double>;
    add(output->payloads[0].values, parameters);
    const v1::PrivacyUse& use = output->answer.privacy_use();
    result.metrics = {{kDpUpdates, use.updates()},
                      {kDpEvaluations, use.evaluations()}};
    return result;
  }

  // The last round's average may be computed twice, but is paid for once.
  absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) override {
    const int64_t round = std::min(task.round, config_.stop().rounds());
    if (evaluation_ && evaluation_->first == round) return evaluation_->second;
    PARLEY_ASSIGN_OR_RETURN(const TaskOutput output,
                            Run(v1::EVALUATE, task, parameters));
    PARLEY_ASSIGN_OR_RETURN(const Tally tally,
                            Tally::FromProto(output.answer.tally()));
    TrainResult result = {.examples = 1};
    for (size_t i = 0; const int64_t count : tally.Counts("evaluation"))
      result.metrics[kDpCounts[i++]] = static_cast<double>(count) / kCountScale;
    evaluation_ = {round, result};
    return result;
  }

 private:
  absl::StatusOr<TaskOutput> Run(v1::TaskKind kind,
                                 const TrainTask& for_trainer,
                                 const ParameterVector& model) {
    v1::Task task;
    task.set_kind(kind);
    task.set_update_encoding(v1::ENCODING_FLOAT64);
    std::vector<ParameterVector> payloads;
    payloads.push_back(model.Clone());
    SpareVectors spares;
    TaskInput input = {task, payloads, for_trainer, bench_, spares};
    input.handler.result = kind == v1::TRAIN ? TaskHandler::Result::kUpdate
                                             : TaskHandler::Result::kEvaluation;
    const std::atomic<bool> never = false;
    if (for_trainer.cancelled == nullptr) input.for_trainer.cancelled = &never;
    return dp_->Run(input, [] {
      return absl::InternalError(
          "a private peer computes nothing without noise");
    });
  }

  // A peer tells its neighbours why it leaves.
  absl::Status WithoutPrivateText(const absl::Status& error) const {
    const absl::string_view text = ReasonToReport(config_, error);
    if (text == error.message()) return error;
    LogError(error.message());
    return absl::FailedPreconditionError(text);
  }

  const std::shared_ptr<DpClient> dp_;
  const v1::RunConfig config_;
  const DpPlan plan_;
  Workbench bench_;
  std::optional<std::pair<int64_t, TrainResult>> evaluation_;  // By its round.
};

}  // namespace

absl::StatusOr<std::unique_ptr<Trainer>> ProtectPeer(
    std::unique_ptr<Trainer> trainer, std::shared_ptr<DpClient> dp,
    const v1::RunConfig& config, const ParameterSpec& spec, bool has_part) {
  // The coordinator may not have validated the run.
  if (!ProtectsRows(config) || config.privacy().has_secure_sum() ||
      config.diagnostics().has_average_direction() ||
      (config.evaluation().test_set() && (!has_part || dp->HasLimit()))) {
    return Marked(
        absl::FailedPreconditionError(
            "with privacy.dp, a gossip peer protects rows, and has no secure "
            "sum, no diagnostics and no data.test beside its own data or a "
            "max_epsilon"),
        kPublicMark);
  }
  PARLEY_ASSIGN_OR_RETURN(const DpPlan plan, PlanDp(config));
  return std::make_unique<PrivatePeer>(std::move(trainer), std::move(dp),
                                       config, spec, plan);
}

absl::StatusOr<std::unique_ptr<Trainer>> ProtectPeer(
    std::unique_ptr<Trainer> trainer, PrivacySetup setup,
    const v1::RunConfig& config, const ParameterSpec& spec, bool has_part,
    bool resumes) {
  PARLEY_ASSIGN_OR_RETURN(std::shared_ptr<DpClient> dp,
                          DpClient::Create(std::move(setup)));
  PARLEY_RETURN_IF_ERROR(dp->Configure(config, trainer.get()));
  if (resumes && !dp->HasSentUpdates())
    return absl::FailedPreconditionError(
        "the privacy ledger lacks this run's earlier rounds; use the same "
        "--state as before");
  return ProtectPeer(std::move(trainer), std::move(dp), config, spec, has_part);
}

}  // namespace parley
