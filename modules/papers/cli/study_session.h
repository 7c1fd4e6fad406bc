// Runs a study's cells in its folder, in the way that the command's flags ask.
#ifndef PARLEY_MODULES_PAPERS_CLI_STUDY_SESSION_H_
#define PARLEY_MODULES_PAPERS_CLI_STUDY_SESSION_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/flags.h"
#include "common/base/machine.h"
#include "modules/papers/study/pipeline/study_runner.h"
#include "parley/v1/study.pb.h"

namespace parley {

// The last section of each study's help page.
inline constexpr char kStudyExitCodes[] =
    "Exit codes:\n"
    "  0  all runs finished\n"
    "  1  some runs failed\n"
    "  2  invalid command line or study file\n"
    "  3  the study was interrupted\n";

struct StudyFlags {
  // Adds these flags to `flags`, parses the command line and checks for
  // conflicts. Returns an exit code if the command must end.
  std::optional<int> Parse(Flags* flags, int argc, const char* const* argv);
  // Returns InvalidArgument if these flags cannot execute `run`.
  absl::Status CheckCanRun(const v1::RunConfig& run) const;
  // Returns --dir if it was given, and otherwise studies/`name`.
  std::string FolderOf(const std::string& name) const;

  std::vector<std::string> sets;
  std::string folder;
  int64_t threads = UsableCores();
  bool processes = false;
  bool slurm = false;
  std::vector<std::string> sbatch;
  std::string cells;  // comma-separated names; empty for all cells
  bool json = false;
};

// Locks the study's folder from the first Run until it is destroyed. Use it on
// the main thread, while no other threads exist.
class StudySession final : public CellExecutor {
 public:
  // `config` is saved as study.textproto. Slurm tasks receive that file, and
  // only the flags --dir, --threads, --processes and --cells.
  StudySession(v1::StudyConfig config, StudyFlags flags, CellRules rules = {});
  ~StudySession() override;
  StudySession(const StudySession&) = delete;
  StudySession& operator=(const StudySession&) = delete;

  const std::string& folder() const override { return folder_; }
  // Returns FailedPrecondition if another study is running in the folder, or an
  // error from the data, the folder or Slurm. With --cells it does not lock the
  // folder, because the study that has started this one may hold the lock.
  absl::StatusOr<std::vector<CellState>> Run(std::vector<Cell>* cells) override;
  bool interrupted() const override { return interrupted_; }

  // Returns the exit code for all cells that have been run so far.
  int ExitCode() const;

 private:
  absl::Status TakeFolder();
  absl::StatusOr<CellsEnd> RunHereOrOnSlurm(const std::vector<Cell>& cells);

  const v1::StudyConfig config_;
  const StudyFlags flags_;
  const CellRules rules_;
  const std::string folder_;
  int lock_ = -1;  // The descriptor of the locked folder.
  bool interrupted_ = false, failed_ = false;
};

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_CLI_STUDY_SESSION_H_
