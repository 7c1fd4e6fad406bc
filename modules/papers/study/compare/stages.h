// Runs a comparison's stages: tuning on a seed of its own, then paired seeds.
#ifndef PARLEY_MODULES_PAPERS_STUDY_COMPARE_STAGES_H_
#define PARLEY_MODULES_PAPERS_STUDY_COMPARE_STAGES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "modules/papers/study/compare/plan.h"
#include "modules/papers/study/pipeline/study_runner.h"
#include "modules/statistics/math/interval.h"

namespace parley::compare {

// What one run measured after its last round. The numbers are NaN unless it
// finished.
struct Outcome {
  enum State { kOpen, kFinished, kDiverged, kFailed };
  State state = kOpen;
  double test = kNoNumber;
  double held_out = kNoNumber;  // of the personal models, if there are any
  double held_out_loss = kNoNumber;
  double bytes_per_round = kNoNumber;
  double cpu_seconds = kNoNumber;
  // Up to the first round that reached compare.target; NaN if none did.
  double rounds_to_target = kNoNumber;
  double bytes_to_target = kNoNumber;     // Each payload counts once.
  double bytes_up_to_target = kNoNumber;  // What the clients have sent.
};

// All that is known of one candidate.
struct Result {
  const Candidate* candidate = nullptr;  // borrowed from the Plan
  std::vector<Grid> grids = {};          // with their extensions
  std::map<Point, Outcome> trials = {};
  std::optional<Point> tuned = {};  // unset if tuning is incomplete or diverged
  std::vector<Outcome> seeds = {};
  bool dropped = false;
  // The estimates of `parley explain` without the test set, in bytes; 0 if
  // there is none.
  int64_t coordinator_memory = 0, client_memory = 0;

  // Returns the number of seeds with this state.
  int Count(Outcome::State state) const;
  // Returns whether the tuned value is the lowest or highest of several.
  bool AtEdge(size_t grid) const;
  // Returns the mean over the seeds that finished.
  Interval Mean(double Outcome::*number) const;
  // Returns the mean of a cost of reaching the target. It is empty if a seed
  // missed the target, since the mean of the others would flatter the method.
  Interval MeanToTarget(double Outcome::*cost) const;
  // Returns the mean difference over the seeds that both finished.
  Interval Minus(const Result& other, double Outcome::*number) const;
};

// The results of one scenario, in the order of the file. It is never empty.
struct Comparison {
  std::string scenario;
  std::vector<Result> results;

  // Returns the first candidate that is not refused.
  const Result& Baseline() const;
  // Returns the candidate with the best mean of `number`, among those that
  // finished `seeds` seeds; null if there is none.
  const Result* Leader(const MeasureKind& measure, double Outcome::*number,
                       int seeds) const;
};

// Runs the plan's cells and stores the available results, which point into
// `plan`. Fails if `executor` fails or a finished cell's output cannot be used.
absl::Status RunStages(const Plan& plan, CellExecutor& executor,
                       std::vector<Comparison>* comparisons);

}  // namespace parley::compare

#endif  // PARLEY_MODULES_PAPERS_STUDY_COMPARE_STAGES_H_
