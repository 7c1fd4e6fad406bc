// The results of a study, read from its cells' folders.
#ifndef PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_RESULTS_H_
#define PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_RESULTS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/report/direction_facts.h"
#include "modules/papers/analysis/implicit_bias_theory.h"
#include "modules/papers/study/implicit_bias/arms.h"
#include "modules/papers/study/pipeline/study_runner.h"

namespace parley::implicit_bias {

// The partitioned data and client weights that are shared by cells that differ
// only in their algorithm.
struct StudySet {
  // From the first cell that has a reference, or else from the first cell.
  std::optional<DirectionFacts> facts;
  // Each row's x, y, label and client, if there are two features.
  std::vector<std::vector<double>> plane = {};
  std::vector<double> limit = {};  // the max-margin direction in that plane
  double next_margin = kNoNumber;  // m
  std::optional<LimitOffset> offset;
  std::string without_offset;  // why `offset` is unset
  // For the logistic loss on non-separable data: the minimum of the loss and
  // the direction of FirstOrderBias. Empty if unknown.
  std::vector<double> minimum = {};
  std::vector<double> bias = {};
  double curvature = 0;  // β
  std::string without_bias;
};

struct BiasResult {
  double measured = 0;   // ‖w − w*‖ of the last model
  double predicted = 0;  // to first order in η
  double cosine = 0;     // of the angle between the two; NaN with L = 1
  double error = 0;      // of the predicted vector, relative to `measured`
  double reach = 0;      // ηLβ
};

// Compares a cell of modified_steps with that of modified_local_gd for the same
// λ, data and number of rounds.
struct ExactComparison {
  int cell = 0;               // of modified_local_gd
  double distance = 0;        // between the last models, relative
  double curve_distance = 0;  // the largest difference of the gaps in any round
};

struct CellResult {
  CellState state;
  int set = 0;
  // One value per measured round, NaN if missing: "round", "bytes", those of
  // RoundReport.direction, "steps" (L·k) if the algorithm takes steps, and "t"
  // (TimeOfRound) if the step size is constant and there is no anchor.
  std::map<std::string, std::vector<double>> columns = {};
  uint64_t bytes = 0;            // both ways, all rounds
  uint64_t hash = 0;             // of the last model; 0: none
  std::optional<double> margin;  // γ
  std::optional<DirectionFits> fits;
  std::optional<BiasResult> bias;
  std::optional<ExactComparison> exact;

  // Returns the column's last value, or NaN if there is none.
  double Last(const std::string& name) const;
  const std::vector<double>* Find(const std::string& name) const;
};

// The last gap of an algorithm against 1/|ln λ|.
struct LambdaFloor {
  std::string algorithm;                 // with partition and seed
  std::vector<double> x = {}, gap = {};  // by rising x
};

struct StudyResults {
  const Plan* plan = nullptr;          // borrowed
  std::vector<CellResult> cells = {};  // as plan->cells
  std::vector<StudySet> sets = {};
  std::vector<Arm> arms = {};
  std::vector<LambdaFloor> floors = {};
  std::vector<std::string> verdict = {};  // for people, see verdict.h
  std::vector<std::string> notes = {};

  // Returns the number of cells in this state.
  size_t Count(CellState::Kind kind) const;
};

// Fails if the data cannot be loaded; a cell with damaged files is reported as
// failed instead. If `in_full` is false, skips the slow theoretical analysis of
// the data.
absl::StatusOr<StudyResults> ReadStudyResults(
    const Plan& plan, const std::string& folder,
    const std::vector<CellState>& states, bool in_full = true);

}  // namespace parley::implicit_bias

#endif  // PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_RESULTS_H_
