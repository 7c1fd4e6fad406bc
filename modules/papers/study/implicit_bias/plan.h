// Reads the file of a Local-GD study and expands its sweep into cells.
#ifndef PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_PLAN_H_
#define PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_PLAN_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "modules/papers/study/pipeline/cell.h"
#include "parley/v1/study.pb.h"

namespace parley::implicit_bias {

using Algorithm = v1::ImplicitBias::Algorithm;

// A point of the sweep. Points share a cell if their runs are the same: with
// one local step, η = c/L is a fixed η.
struct StudyPoint {
  int cell = 0;
  Algorithm::KindCase kind = Algorithm::KIND_NOT_SET;
  std::string algorithm;    // With its own parameters, as in "fed_prox0.1".
  int64_t local_steps = 0;  // L, or 0 if the algorithm takes no steps.
  std::string rule;         // The step size, as in "fixed0.1", or empty.
  std::string partition;    // Its label, or empty for the run's own.
  uint64_t seed = 0;
  double log_lambda = 0;  // 0 if the algorithm has no λ.
};

struct Plan {
  v1::StudyConfig config;          // With its overrides and defaults.
  std::vector<Cell> cells;         // No two have the same name or run.
  std::vector<StudyPoint> points;  // In the order of the file.
};

// Like LoadStudyConfig. An error in a cell is reported at the field of the
// study file that causes it.
absl::StatusOr<Plan> LoadPlan(absl::string_view text, const std::string& path,
                              absl::Span<const std::string> overrides = {});

}  // namespace parley::implicit_bias

#endif  // PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_PLAN_H_
