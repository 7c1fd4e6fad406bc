// Runs a study's cells as the tasks of one Slurm job and waits for them. The
// resulting files are the same as StudyRunner's.
#ifndef PARLEY_MODULES_PAPERS_STUDY_PIPELINE_SLURM_STUDY_H_
#define PARLEY_MODULES_PAPERS_STUDY_PIPELINE_SLURM_STUDY_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/stop_signals.h"
#include "modules/papers/study/pipeline/study_file.h"
#include "modules/papers/study/pipeline/study_progress.h"
#include "modules/papers/study/pipeline/study_runner.h"

namespace parley {

struct SlurmStudyOptions {
  std::string folder;   // the study's folder; the same path on all nodes
  std::string program;  // the parley program; the same path on all nodes
  v1::StudyConfig config;
  CellRules rules;
  bool processes = false;
  std::vector<std::string> sbatch;  // extra options for sbatch
};

// Returns FailedPrecondition if a Slurm job is running the cells in `folder`,
// and Unavailable if Slurm cannot be queried.
absl::Status CheckNoSlurmJob(const std::string& folder);

// Submits the unfinished cells, which must include their data facts, or
// attaches to the job already running them, and blocks until it ends. Ctrl-C
// cancels the job; other signals leave it running. Returns FailedPrecondition
// if a job is running a different study in the folder, or a file or sbatch
// error.
absl::StatusOr<CellsEnd> RunOnSlurm(const std::vector<Cell>& cells,
                                    const SlurmStudyOptions& options,
                                    StopSignals* signals,
                                    StudyProgress* progress);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_PIPELINE_SLURM_STUDY_H_
