// The steps that every study file goes through: it is loaded and planned, its
// cells are run or resumed, and its report is written and printed.
#ifndef PARLEY_MODULES_PAPERS_CLI_STUDY_PIPELINE_H_
#define PARLEY_MODULES_PAPERS_CLI_STUDY_PIPELINE_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "modules/papers/cli/study_session.h"
#include "modules/papers/study/report/report_page.h"
#include "parley/v1/study.pb.h"

namespace parley {

// What one kind of study adds to the pipeline. The pipeline calls Load, and if
// that succeeds, either CellsNamed or Run.
class Study {
 public:
  virtual ~Study() = default;

  // Plans the study in `text`, the content of the file `path`, with the
  // overrides in flags.sets. Returns its configuration with all defaults.
  virtual absl::StatusOr<v1::StudyConfig> Load(const std::string& text,
                                               const std::string& path,
                                               const StudyFlags& flags) = 0;

  virtual CellRules Rules() const { return {}; }

  // Returns at least the cells with these names, among all that Run could run.
  virtual std::vector<Cell> CellsNamed(
      const std::vector<std::string>& names) const = 0;

  // Runs the study's stages, and reports on the cells that have finished, even
  // if it is interrupted.
  virtual absl::StatusOr<StudyReport> Run(CellExecutor& executor) = 0;
};

// Runs the study file `path`, prints the results or the error, and returns the
// exit code.
int RunStudyFile(const std::string& path, const StudyFlags& flags,
                 Study& study);

// Writes `report` to `folder` and then prints it, as JSON if `json` is true.
absl::Status PublishReport(const StudyReport& report, const std::string& folder,
                           bool json);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_CLI_STUDY_PIPELINE_H_
