// A cell is one run of a study.
#ifndef PARLEY_MODULES_PAPERS_STUDY_PIPELINE_CELL_H_
#define PARLEY_MODULES_PAPERS_STUDY_PIPELINE_CELL_H_

#include <string>
#include <vector>

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

struct Cell {
  // Also names its folder. It depends only on the cell's place in the study, as
  // in "local_gd-L16-fixed0.1-dirichlet0.3-seed1".
  std::string name;
  v1::RunConfig written;  // As the study states it.
  v1::RunConfig config;   // With its defaults filled in.
};

// Returns the cell that runs `written`, named after that run. Stores what is
// wrong with the run in *problems, unless that is null.
Cell MakeCell(v1::RunConfig written, std::vector<Problem>* problems = nullptr);

// Fills in the defaults that suit an unattended run: it is evaluated and saved
// only at its end, and fails rather than waits if clients drop out. A default
// is left out if the run's other settings forbid it.
void FillCellDefaults(v1::RunConfig* run);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_PIPELINE_CELL_H_
