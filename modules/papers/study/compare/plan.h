// A comparison's candidates and their runs.
#ifndef PARLEY_MODULES_PAPERS_STUDY_COMPARE_PLAN_H_
#define PARLEY_MODULES_PAPERS_STUDY_COMPARE_PLAN_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/config/goals.h"
#include "modules/papers/study/pipeline/cell.h"
#include "parley/v1/study.pb.h"

namespace parley::compare {

inline constexpr char kStepSizeField[] = "local.step_size.initial";

// A field to tune, with its values in ascending order.
struct Grid {
  std::string field;
  std::vector<double> values;
};
// One value for each of a candidate's grids.
using Point = std::vector<double>;

// Returns "1000000" rather than "1e+06", so that integer fields accept it.
std::string ValueText(double value);

// Rounds a computed grid value to two significant digits.
double RoundedValue(double value);

// Returns all combinations of the grids' values, the lowest first.
std::vector<Point> PointsOf(const std::vector<Grid>& grids);

// A method with one value of each axis, in one scenario.
struct Candidate {
  std::string scenario;  // empty if the study lists none
  std::string label;
  std::string id;           // unique; its cells' names start with it
  v1::RunConfig run;        // as written, without the tuned values
  std::vector<Grid> grids;  // before any extension
  std::string refusal;      // why the run-file rules refuse it, if they do
};

struct Plan {
  v1::StudyConfig config;             // with the comparison's defaults
  std::vector<Candidate> candidates;  // grouped by scenario
  MeasureKind measure = {};
};

// Returns the candidate's run file with the values of `point`, or
// InvalidArgument if a field cannot take its value.
absl::StatusOr<v1::RunConfig> RunAt(const Candidate& candidate,
                                    const Point& point);

// Returns `run` with the `repeat`th seed after its own, and with a study's
// defaults. Repeat 0 is the tuning run, which has no test set.
v1::RunConfig RunOfRepeat(v1::RunConfig run, int repeat);

// Returns the cell of that run, or nothing if the run is invalid.
std::optional<Cell> CellAt(const Candidate& candidate, const Point& point,
                           int repeat);

// Returns the cells with these names, and skips names that no cell could have.
std::vector<Cell> CellsNamed(const Plan& plan,
                             const std::vector<std::string>& names);

// Returns a label with underscores in place of what is unsafe in a file name.
std::string FileNameOf(absl::string_view label);

}  // namespace parley::compare

#endif  // PARLEY_MODULES_PAPERS_STUDY_COMPARE_PLAN_H_
