#include "modules/papers/study/decentralization/stages.h"

#include <cmath>
#include <map>
#include <memory>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/report/metrics_log.h"
#include "common/setup/start.h"
#include "modules/papers/study/pipeline/stage_runner.h"
#include "server/round/run_model.h"
#include "tools/sim/part_trainers.h"

namespace parley::decentralization {
namespace {

double NumberOf(const std::map<std::string, double>& numbers,
                const char* name) {
  const auto found = numbers.find(name);
  return found == numbers.end() ? kNoNumber : found->second;
}

void TakeRound(const v1::RunConfig& config, const RoundReport& report,
               RunResult* run) {
  run->hash = report.model_hash;
  run->accuracy = 100 * report.test_set.accuracy.value_or(kNoNumber);
  run->loss = report.test_set.loss.value_or(kNoNumber);
  // After an exact average, peers differ only by rounding error.
  const bool gossips = config.gossip().has_d_sgd();
  if (IsCurveRound(config, report.round)) {
    run->consensus_curve[report.round] =
        gossips ? NumberOf(report.metrics, kConsensusDistance) : 0;
  }
  if (report.average_direction.empty()) return;
  const auto& numbers = report.average_direction.numbers;
  run->path.push_back(
      {.round = static_cast<double>(report.round),
       .loss = NumberOf(numbers, "loss"),
       .hessian_trace = NumberOf(numbers, "hessian_trace"),
       .largest_eigenvalue = NumberOf(numbers, "largest_eigenvalue"),
       .scale_free_sharpness = NumberOf(numbers, "scale_free_sharpness"),
       .gap = NumberOf(numbers, "gap_peers"),
       .accuracy = 100 * NumberOf(numbers, "accuracy")});
}

// Evaluates a tuning run's model on the held-out rows. They are the same in all
// tuning runs, so `trainers` is created once.
absl::Status Validate(const std::string& folder, const v1::RunConfig& config,
                      MakeTrainer& trainers, RunResult* run) {
  if (!trainers) {
    PARLEY_ASSIGN_OR_RETURN(trainers, PartTrainers(config, nullptr));
  }
  PARLEY_ASSIGN_OR_RETURN(const ParameterSpec spec, ModelSpecOf(config));
  PARLEY_ASSIGN_OR_RETURN(const ParameterVector model,
                          LoadRunModel(folder, spec));
  EvalSums sums;
  for (int part = 0; part < config.data().partition().parts(); ++part) {
    PARLEY_ASSIGN_OR_RETURN(const std::unique_ptr<Trainer> trainer,
                            trainers(part));
    PARLEY_ASSIGN_OR_RETURN(TrainResult found, trainer->Evaluate({}, model));
    sums.Add({found.examples, found.examples * found.metrics["loss"],
              std::round(found.examples * found.metrics["accuracy"])});
  }
  run->accuracy = 100 * sums.correct / sums.examples;
  run->loss = sums.loss / sums.examples;
  return absl::OkStatus();
}

absl::Status ReadRunResult(const std::string& folder,
                           const v1::RunConfig& config, MakeTrainer& trainers,
                           RunResult* run) {
  // Processes that lose a peer or an edge continue, but reach another model.
  bool diverged = false, disturbed = false;
  const auto take = [&](const RoundReport& report) {
    TakeRound(config, report, run);
    disturbed |= NumberOf(report.metrics, kLostEdges) > 0;
    diverged |= HasDivergedPeer(report);
  };
  PARLEY_RETURN_IF_ERROR(
      ForEachRound(absl::StrCat(folder, "/", kMetricsFile), take));
  if (diverged) {
    *run = {run->cell, RunResult::kDiverged};
    return absl::OkStatus();
  }
  if (disturbed)
    return absl::AbortedError(
        "the study cannot use a run in which model exchanges between peers "
        "failed");
  if (!run->consensus_curve.contains(config.stop().rounds())) {
    return absl::DataLossError(absl::StrCat(
        kMetricsFile, " is incomplete: it has no record of the last round"));
  }
  std::vector<double> curve;
  curve.reserve(run->consensus_curve.size());
  for (const auto& [round, trace] : run->consensus_curve)
    curve.push_back(trace);
  run->consensus = MeanInterval(curve).mean;
  run->state = RunResult::kFinished;
  return config.data().has_test() ? absl::OkStatus()
                                  : Validate(folder, config, trainers, run);
}

using Runner = StageRunner<RunResult>;

// Both protocols share a run if they arrive at the same step size.
void AddRun(v1::RunConfig run, RunResult* result, Runner& runner) {
  result->cell = run.name();
  runner.Add(MakeCell(std::move(run)), result);
}

absl::Status RunStage(Runner& runner) {
  MakeTrainer trainers;
  return runner.RunStage([&trainers](const std::string& folder,
                                     const v1::RunConfig& config,
                                     RunResult* run) {
    const absl::Status read = ReadRunResult(folder, config, trainers, run);
    if (read.ok()) return absl::OkStatus();
    return absl::Status(read.code(),
                        absl::StrCat(read.message(), "; remove ", folder,
                                     " to repeat this run"));
  });
}

// Returns the step size with the best accuracy. The loss breaks ties.
std::optional<double> BestOf(const v1::Decentralization& sweep,
                             const Runs& grid) {
  std::optional<double> best;
  std::pair<double, double> highest;
  for (int i = 0; i < sweep.step_size_size(); ++i) {
    if (grid[i].state == RunResult::kOpen) return std::nullopt;
    const std::pair<double, double> score = {grid[i].accuracy, -grid[i].loss};
    if (grid[i].state == RunResult::kDiverged || (best && !(score > highest)))
      continue;
    best = sweep.step_size(i);
    highest = score;
  }
  return best;
}

// Each arm runs at its best step size. Controls and C-SGD also run at their
// twin's, so that only one thing changes at a time.
void ChooseSeeds(const v1::Decentralization& sweep, const Setting& setting,
                 std::vector<ArmResult>* arms) {
  for (ArmResult& arm : *arms) {
    arm.best = setting.scaled ? setting.scaled : BestOf(sweep, arm.grid);
    if (!arm.best) continue;
    arm.seeds[*arm.best].resize(sweep.repeats());
    for (ArmResult& control : *arms) {
      if (!IsTwinOf(arm.arm, control.arm)) continue;
      control.seeds[*arm.best].resize(sweep.repeats());
      arms->front().seeds[*arm.best].resize(sweep.repeats());
    }
  }
}

absl::Status RunGrid(Runner& runner, Results* results) {
  const v1::StudyConfig& study = results->study;
  const auto& grid = study.decentralization().step_size();
  for (const Setting& setting : SettingsOf(study)) {
    results->settings.push_back({setting});
    for (const Arm& arm : setting.arms) {
      results->settings.back().arms.push_back(
          {arm, Runs(setting.scaled ? 0 : grid.size())});
    }
  }
  for (auto& [setting, arms] : results->settings) {
    for (ArmResult& arm : arms) {
      for (int i = 0; i < std::ssize(arm.grid); ++i)
        AddRun(RunOf(study, setting, arm.arm, grid[i], 0), &arm.grid[i],
               runner);
    }
  }
  return RunStage(runner);
}

// Runs one seed at a time, so that an interrupted study has paired results.
absl::Status RunSeeds(Runner& runner, Results* results) {
  const v1::StudyConfig& study = results->study;
  for (SettingResult& setting : results->settings)
    ChooseSeeds(study.decentralization(), setting.setting, &setting.arms);
  for (int i = 0; i < study.decentralization().repeats(); ++i) {
    for (auto& [setting, arms] : results->settings) {
      for (ArmResult& arm : arms) {
        for (auto& [step_size, runs] : arm.seeds)
          AddRun(RunOf(study, setting, arm.arm, step_size, i + 1), &runs[i],
                 runner);
      }
    }
  }
  return RunStage(runner);
}

}  // namespace

absl::Status RunStages(CellExecutor& executor, Results* results) {
  Runner runner(executor);
  PARLEY_RETURN_IF_ERROR(RunGrid(runner, results));
  return RunSeeds(runner, results);
}

std::vector<Cell> CellsNamed(const v1::StudyConfig& study,
                             const std::vector<std::string>& names) {
  const v1::Decentralization& sweep = study.decentralization();
  std::vector<Cell> cells;
  for (const Setting& setting : SettingsOf(study)) {
    for (const Arm& arm : setting.arms) {
      for (const double step_size : StepSizesOf(study, setting)) {
        for (int repeat = setting.scaled ? 1 : 0; repeat <= sweep.repeats();
             ++repeat) {
          v1::RunConfig run = RunOf(study, setting, arm, step_size, repeat);
          if (absl::c_linear_search(names, run.name()))
            cells.push_back(MakeCell(std::move(run)));
        }
      }
    }
  }
  return cells;
}

}  // namespace parley::decentralization
