#include "modules/papers/study/compare/stages.h"

#include <cmath>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/costs/explain.h"
#include "common/report/metrics_log.h"
#include "modules/papers/study/pipeline/stage_runner.h"

namespace parley::compare {
namespace {

// With two seeds, equal differences in a count of rows would often give an
// interval of no width.
constexpr int kFewestToDrop = 3;

double ScoreIn(const EvaluationReport& report, const std::string& name) {
  for (const std::string& key : {"personal_" + name, name}) {
    const auto found = report.measures.find(key);
    if (found != report.measures.end()) return found->second;
  }
  if (name == "loss") return report.loss.value_or(kNoNumber);
  return name == "accuracy" ? report.accuracy.value_or(kNoNumber) : kNoNumber;
}

absl::StatusOr<Outcome> ReadOutcome(const std::string& folder,
                                    const MeasureKind& measure, bool gossips) {
  RoundReport last;
  bool peer_diverged = false;
  double bytes = 0;
  PARLEY_RETURN_IF_ERROR(ForEachRound(
      absl::StrCat(folder, "/", kMetricsFile), [&](RoundReport report) {
        bytes += static_cast<double>(report.bytes_up + report.bytes_down);
        peer_diverged |= gossips && HasDivergedPeer(report);
        last = std::move(report);
      }));
  if (peer_diverged) return Outcome{.state = Outcome::kDiverged};
  const Outcome outcome = {
      .state = Outcome::kFinished,
      .test = ScoreIn(last.test_set, measure.name),
      .held_out = ScoreIn(last.held_out, measure.name),
      .held_out_loss = ScoreIn(last.held_out, "loss"),
      .bytes_per_round = bytes / static_cast<double>(last.round),
      .cpu_seconds = CpuSecondsOfCell(folder)};
  // The log has no number for a loss that overflowed.
  if (!last.evaluations.empty() && !std::isfinite(outcome.held_out_loss)) {
    return Outcome{.state = Outcome::kDiverged};
  }
  if (!std::isfinite(outcome.held_out)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the last round in ", folder, "/", kMetricsFile, " has no held-out ",
        measure.name,
        "; raise run.data.held_out or choose another compare.measure, or "
        "remove the folder if it is damaged"));
  }
  return outcome;
}

// Adds the rounds and bytes that a finished run needed to reach `target`.
absl::Status ReadTargetCosts(const std::string& folder,
                             const v1::RunConfig& run,
                             const MeasureKind& measure, double target,
                             Outcome* outcome) {
  const std::string path = absl::StrCat(folder, "/", kMetricsFile);
  double bytes = 0, bytes_up = 0;
  bool lacks_average = false;
  PARLEY_RETURN_IF_ERROR(ForEachRound(path, [&](const RoundReport& report) {
    if (!std::isnan(outcome->rounds_to_target)) return;
    bytes_up += static_cast<double>(report.bytes_up);
    // What one peer receives, another has sent.
    bytes += static_cast<double>(report.bytes_up +
                                 (run.has_gossip() ? 0 : report.bytes_down));
    lacks_average |= !report.peers.empty() && report.test_set.empty();
    const double score =
        ScoreIn(run.data().has_test() ? report.test_set : report.held_out,
                measure.name);
    if (measure.lower ? score <= target : score >= target) {
      outcome->rounds_to_target = static_cast<double>(report.round);
      outcome->bytes_to_target = bytes;
      outcome->bytes_up_to_target = bytes_up;
    }
  }));
  if (!lacks_average) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat(path,
                   " lacks scores of the peers' average, which compare.target "
                   "needs; with --processes, set gossip.evaluate_average"));
}

// Returns the trial with the best held-out score, and of equals the one with
// the lowest loss; null if none finished.
const Point* BestTrial(const Result& result, const MeasureKind& measure) {
  const auto rank = [&](const Outcome& outcome) {
    return std::pair(measure.lower ? outcome.held_out : -outcome.held_out,
                     outcome.held_out_loss);
  };
  const Point* best = nullptr;
  for (const auto& [point, outcome] : result.trials) {
    if (outcome.state != Outcome::kFinished) continue;
    if (best == nullptr || rank(outcome) < rank(result.trials.at(*best))) {
      best = &point;
    }
  }
  return best;
}

// Continues each grid geometrically at the end at which `best` lies, if the
// run-file rules allow the new value.
void ExtendGrids(const Point& best, Result* result) {
  for (size_t i = 0; i < best.size(); ++i) {
    std::vector<double> values = result->grids[i].values;
    const bool low = best[i] == values.front();
    if (values.size() < 2 || (!low && best[i] != values.back())) continue;
    const double inner = low ? values[1] : values[values.size() - 2];
    const double next = RoundedValue(best[i] * best[i] / inner);
    if (!(next > 0 && (low ? next < best[i] : next > best[i]))) continue;
    Point point = best;
    point[i] = next;
    if (!CellAt(*result->candidate, point, 0)) continue;
    values.insert(low ? values.begin() : values.end(), next);
    result->grids[i].values = std::move(values);
  }
}

// Runs the stages of one study. Borrows its arguments; call Run once.
class Stages {
 public:
  Stages(const Plan& plan, CellExecutor& executor,
         std::vector<Comparison>* comparisons)
      : plan_(plan),
        compare_(plan.config.compare()),
        runner_(executor),
        comparisons_(*comparisons) {}

  absl::Status Run() {
    for (Comparison& comparison : comparisons_) {
      for (Result& result : comparison.results) {
        if (!result.candidate->refusal.empty()) continue;
        // Reports unusable data before anything runs.
        PARLEY_RETURN_IF_ERROR(EstimateMemory(&result));
        results_.push_back(&result);
      }
    }
    PARLEY_RETURN_IF_ERROR(Tune());
    return Repeat();
  }

 private:
  static absl::Status EstimateMemory(Result* result) {
    const std::optional<Cell> cell =
        CellAt(*result->candidate,
               result->tuned.value_or(PointsOf(result->grids)[0]), 0);
    if (!cell) return absl::OkStatus();
    const absl::StatusOr<RunCosts> costs = ComputeCosts(cell->config);
    if (!costs.ok()) {
      return {costs.status().code(),
              absl::StrCat("cannot run ", result->candidate->id, ": ",
                           costs.status().message())};
    }
    result->coordinator_memory = costs->coordinator_memory;
    result->client_memory = costs->client_memory;
    return absl::OkStatus();
  }

  // Adds a run to the next stage. A point of a grid may be invalid,
  // and then has no result.
  void Add(const Result& result, const Point& point, int repeat,
           Outcome* outcome) {
    if (std::optional<Cell> cell = CellAt(*result.candidate, point, repeat)) {
      runner_.Add(*std::move(cell), outcome);
    }
  }

  absl::Status RunStage(bool with_target = false) {
    return runner_.RunStage([this, with_target](
                                const std::string& folder,
                                const v1::RunConfig& config,
                                Outcome* outcome) -> absl::Status {
      PARLEY_ASSIGN_OR_RETURN(
          *outcome, ReadOutcome(folder, plan_.measure, config.has_gossip()));
      if (!with_target || outcome->state != Outcome::kFinished)
        return absl::OkStatus();
      return ReadTargetCosts(folder, config, plan_.measure, compare_.target(),
                             outcome);
    });
  }

  absl::Status Tune() {
    for (int extension = 0; extension <= compare_.extensions(); ++extension) {
      for (Result* result : results_) {
        if (result->grids.empty()) continue;
        if (extension > 0) {
          // If every trial diverged, lower values are the best guess.
          const Point* best = BestTrial(*result, plan_.measure);
          if (HasFailedTrial(*result)) continue;
          ExtendGrids(best ? *best : result->trials.begin()->first, result);
        }
        for (const Point& point : PointsOf(result->grids)) {
          const auto [trial, is_new] = result->trials.try_emplace(point);
          if (is_new) Add(*result, point, 0, &trial->second);
        }
      }
      PARLEY_RETURN_IF_ERROR(RunStage());
      if (runner_.interrupted()) return absl::OkStatus();
    }
    for (Result* result : results_) {
      const Point* best = BestTrial(*result, plan_.measure);
      if (result->grids.empty()) {
        result->tuned.emplace();
      } else if (best != nullptr && !HasFailedTrial(*result)) {
        result->tuned = *best;
        PARLEY_RETURN_IF_ERROR(EstimateMemory(result));
      }
    }
    return absl::OkStatus();
  }

  static bool HasFailedTrial(const Result& result) {
    return absl::c_any_of(result.trials, [](const auto& trial) {
      return trial.second.state == Outcome::kFailed;
    });
  }

  // Goes seed by seed, so that an interrupted study has pairs.
  absl::Status Repeat() {
    const int repeats = compare_.repeats();
    for (Result* result : results_) result->seeds.resize(repeats);
    for (int seed = 1; seed <= repeats && !runner_.interrupted(); ++seed) {
      for (Result* result : results_) {
        if (!result->tuned || result->dropped) continue;
        Add(*result, *result->tuned, seed, &result->seeds[seed - 1]);
      }
      const bool drops =
          compare_.drop_losers() && seed >= kFewestToDrop && seed < repeats;
      if (drops || seed == repeats)
        PARLEY_RETURN_IF_ERROR(RunStage(compare_.has_target()));
      if (!drops || runner_.interrupted()) continue;
      for (Comparison& comparison : comparisons_) DropLosers(seed, &comparison);
    }
    return absl::OkStatus();
  }

  void DropLosers(int seeds, Comparison* comparison) const {
    const Result* leader =
        comparison->Leader(plan_.measure, &Outcome::held_out, seeds);
    if (leader == nullptr) return;
    for (Result& result : comparison->results) {
      if (!result.tuned || &result == &comparison->Baseline()) continue;
      const Interval gap = result.Minus(*leader, &Outcome::held_out);
      result.dropped |= result.Count(Outcome::kDiverged) > 0 ||
                        (plan_.measure.lower ? gap.Above(0) : gap.Below(0));
    }
  }

  const Plan& plan_;
  const v1::Compare& compare_;
  StageRunner<Outcome> runner_;
  std::vector<Comparison>& comparisons_;
  std::vector<Result*> results_;  // of the candidates that are not refused
};

}  // namespace

int Result::Count(Outcome::State state) const {
  return static_cast<int>(absl::c_count_if(
      seeds, [state](const Outcome& seed) { return seed.state == state; }));
}

bool Result::AtEdge(size_t grid) const {
  const std::vector<double>& values = grids[grid].values;
  return tuned && values.size() > 1 &&
         ((*tuned)[grid] == values.front() || (*tuned)[grid] == values.back());
}

Interval Result::Mean(double Outcome::*number) const {
  return MeanInterval(FieldOfRuns(seeds, number));
}

Interval Result::MeanToTarget(double Outcome::*cost) const {
  const Interval mean = Mean(cost);
  return mean.count + Count(Outcome::kOpen) == std::ssize(seeds)
             ? mean
             : MeanInterval({});
}

Interval Result::Minus(const Result& other, double Outcome::*number) const {
  return MeanInterval(Differences(FieldOfRuns(seeds, number),
                                  FieldOfRuns(other.seeds, number)));
}

const Result& Comparison::Baseline() const {
  for (const Result& result : results) {
    if (result.candidate->refusal.empty()) return result;
  }
  return results.front();
}

const Result* Comparison::Leader(const MeasureKind& measure,
                                 double Outcome::*number, int seeds) const {
  const Result* leader = nullptr;
  double best = 0;
  for (const Result& result : results) {
    const Interval score = result.Mean(number);
    const double rank = measure.lower ? score.mean : -score.mean;
    if (score.count == seeds && (leader == nullptr || rank < best)) {
      leader = &result;
      best = rank;
    }
  }
  return leader;
}

absl::Status RunStages(const Plan& plan, CellExecutor& executor,
                       std::vector<Comparison>* comparisons) {
  for (const Candidate& candidate : plan.candidates) {
    if (comparisons->empty() ||
        comparisons->back().scenario != candidate.scenario) {
      comparisons->push_back({candidate.scenario, {}});
    }
    comparisons->back().results.push_back({&candidate, candidate.grids});
  }
  return Stages(plan, executor, comparisons).Run();
}

}  // namespace parley::compare
