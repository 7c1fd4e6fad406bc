#include "modules/papers/study/decentralization/lockstep_run.h"

#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/measured_rounds.h"
#include "common/config/model_options.h"
#include "common/files/safetensors.h"
#include "common/report/evaluations.h"
#include "common/report/metrics_log.h"
#include "common/report/run_status.h"
#include "common/setup/build.h"
#include "common/wire/failure.h"
#include "modules/papers/curvature/average_direction_meter.h"
#include "modules/papers/curvature/batch_norm.h"
#include "modules/papers/study/decentralization/lockstep_peers.h"
#include "modules/papers/study/decentralization/plan.h"
#include "modules/papers/study/decentralization/twin_noise.h"
#include "server/round/run_model.h"
#include "server/run/run_files.h"
#include "server/store/run_store.h"
#include "tools/sim/consensus_meter.h"

namespace parley::decentralization {
namespace {

// The peers' BatchNorm statistics describe their own weights, not the average.
// Only exported models have them, and those are always in float32.
absl::Status RecomputeStatistics(const v1::RunConfig& config,
                                 ParameterVector* average) {
  PARLEY_ASSIGN_OR_RETURN(
      const auto model,
      MakeModelOf<float>(config, StatedFacts(config.model())));
  PARLEY_ASSIGN_OR_RETURN(const Partitioned<float> parts,
                          LoadAllParts<float>(config));
  const Dataset<float> rows = parts.Training();
  PARLEY_RETURN_IF_ERROR(model->CheckInputs(rows.All()));
  return RecomputeBatchNorm(*model, rows, average);
}

class LockstepRun {
 public:
  explicit LockstepRun(const SimulatorOptions& options)
      : options_(options),
        config_(options.config),
        noise_(NoiseOf(config_) == Arm::ISOTROPIC) {}

  absl::Status Open() {
    PARLEY_ASSIGN_OR_RETURN(model_, MakeRunModel(config_, true, nullptr));
    if (config_.has_diagnostics()) {
      PARLEY_ASSIGN_OR_RETURN(meter_, AverageDirectionMeter::Create(config_));
    }
    PARLEY_ASSIGN_OR_RETURN(const MakeTrainer trainers,
                            PartTrainers(config_, nullptr));
    v1::RunConfig own = config_;
    if (NoiseOf(config_) != Arm::NOISE_UNSPECIFIED) {
      PARLEY_ASSIGN_OR_RETURN(
          twin_, LockstepPeers::Create(config_, model_.start, trainers));
      own.mutable_gossip()->mutable_exact_average();
    }
    PARLEY_ASSIGN_OR_RETURN(peers_,
                            LockstepPeers::Create(own, model_.start, trainers));
    PARLEY_ASSIGN_OR_RETURN(log_, MetricsLog::Open(PathOf(kMetricsFile)));
    return absl::OkStatus();
  }

  absl::Status Run() {
    status_.set_run(config_.name());
    status_.set_rounds(config_.stop().rounds());
    const absl::Status ran = TakeRounds();
    if (!ran.ok() && CauseOf(ran).code() != v1::Cause::DIVERGED) return ran;
    if (!ran.ok()) *status_.mutable_cause() = CauseOf(ran);
    status_.set_state(ran.ok() ? v1::FINISHED : v1::FAILED);
    status_.set_detail(absl::StrCat(
        ran.ok() ? "all rounds are done" : ran.message(),
        twin_ ? "; note that this is a control experiment: it used centralized "
                "SGD with added noise, not the gossip that its run file names"
              : "",
        HasBatchNorm(model_.spec)
            ? "; peers kept their own BatchNorm statistics, and the final "
              "model's were recomputed on all training rows"
            : ""));
    return ReplaceFile(PathOf(kStatusFile), StatusJson(status_));
  }

 private:
  std::string PathOf(absl::string_view file) const {
    return absl::StrCat(options_.folder, "/", file);
  }

  absl::Status TakeRounds() {
    for (int64_t round = 1; round <= status_.rounds(); ++round) {
      if (options_.keep_going && !options_.keep_going())
        return absl::CancelledError("interrupted");
      RoundReport report;
      report.round = round;
      PARLEY_ASSIGN_OR_RETURN(report.train_loss, Step(round));
      PARLEY_RETURN_IF_ERROR(MeasureAndReport(&report));
      status_.set_round(round);
      if (options_.on_round) options_.on_round(report);
    }
    return absl::OkStatus();
  }

  absl::StatusOr<double> Step(int64_t round) {
    if (!twin_) return peers_->Round(round);
    // Ξ(t) is of the points at which the twin takes this round's gradients.
    Rng rng(config_.seed(), "", round, "noise");
    noise_.Draw(twin_->models(), twin_->learned(), rng);
    PARLEY_RETURN_IF_ERROR(twin_->Round(round).status());
    return peers_->Round(round, [this](int peer, ParameterVector* point) {
      noise_.Add(peer, point);
    });
  }

  absl::Status MeasureAndReport(RoundReport* report) {
    const int64_t round = report->round;
    if (MeasuresAverageDirection(config_, round, status_.rounds())) {
      std::vector<NamedModel> named;
      for (const ParameterVector& model : peers_->models()) {
        named.push_back({peers_->names()[named.size()], &model});
      }
      PARLEY_ASSIGN_OR_RETURN(
          report->average_direction,
          meter_->Measure(round, named, options_.keep_going));
    } else if (!IsCurveRound(config_, round)) {
      return absl::OkStatus();
    }
    ConsensusMeter consensus;
    for (const ParameterVector& model : (twin_ ? twin_ : peers_)->models()) {
      consensus.Add(peers_->learned(), 1, model);
    }
    report->metrics[kConsensusDistance] = consensus.trace();
    if (round == status_.rounds()) PARLEY_RETURN_IF_ERROR(KeepModel(report));
    return log_->Append(*report);
  }

  absl::Status KeepModel(RoundReport* report) {
    ParameterVector average = peers_->Average();
    if (HasBatchNorm(model_.spec))
      PARLEY_RETURN_IF_ERROR(RecomputeStatistics(config_, &average));
    report->model_hash = average.Hash();
    if (model_.evaluator != nullptr) {
      report->test_set = EvaluationOf(model_.evaluator->Evaluate(average));
      SetEvaluation(report->test_set, &status_);
    }
    return WriteSafetensors(PathOf(kModelFile), model_.spec, average);
  }

  const SimulatorOptions& options_;
  const v1::RunConfig& config_;
  RunModel model_;
  std::optional<LockstepPeers> peers_;
  std::optional<LockstepPeers> twin_;  // set only for a control
  TwinNoise noise_;
  std::optional<AverageDirectionMeter> meter_;
  std::unique_ptr<MetricsLog> log_;
  v1::RunStatus status_;
};

}  // namespace

absl::Status RunInLockstep(const SimulatorOptions& options) {
  LockstepRun run(options);
  PARLEY_RETURN_IF_ERROR(run.Open());
  return run.Run();
}

CellRules Rules() {
  return {.simulate = RunInLockstep,
          .only_simulated =
              [](const Cell& cell) {
                return NoiseOf(cell.config) != Arm::NOISE_UNSPECIFIED;
              },
          .accepts_divergence = true};
}

}  // namespace parley::decentralization
