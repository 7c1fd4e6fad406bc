// A Slurm job array, controlled through sbatch, squeue and scancel.
#ifndef PARLEY_MODULES_PAPERS_STUDY_PIPELINE_SLURM_JOB_H_
#define PARLEY_MODULES_PAPERS_STUDY_PIPELINE_SLURM_JOB_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace parley {

class SlurmJob {
 public:
  // Runs sbatch with `options` and `script`. An error includes sbatch's output.
  static absl::StatusOr<SlurmJob> Submit(
      const std::vector<std::string>& options, const std::string& script);

  // Refers to an existing job by the id() that Submit gave it.
  explicit SlurmJob(std::string id) : id_(std::move(id)) {}
  const std::string& id() const { return id_; }

  // Returns the number of unfinished tasks, or Unavailable if squeue fails.
  absl::StatusOr<int> OpenTasks() const;
  // Cancels all tasks.
  absl::Status Cancel() const;

 private:
  std::string id_;  // "123" or "123;CLUSTER"
};

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_PIPELINE_SLURM_JOB_H_
