// The flags, folder handling, cell execution and final output that all `parley
// study` commands share.
#ifndef PARLEY_TOOLS_CLI_STUDY_STUDY_SESSION_H_
#define PARLEY_TOOLS_CLI_STUDY_STUDY_SESSION_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/flags.h"
#include "common/base/json.h"
#include "common/base/machine.h"
#include "parley/v1/study.pb.h"
#include "tools/study/pipeline/study_runner.h"

namespace parley {

// The last section of each study's help page.
inline constexpr char kStudyExitCodes[] =
    "Exit codes:\n"
    "  0  all runs finished\n"
    "  1  some runs failed\n"
    "  2  invalid command line or study file\n"
    "  3  the study was interrupted\n";

struct StudyFlags {
  void AddTo(Flags* flags);
  // Returns InvalidArgument if the parsed flags are invalid or conflict.
  absl::Status Check() const;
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

// What a study prints after it has written its report.
struct StudySummary {
  // Prints `json` if `as_json`, and otherwise `text` and the files in `folder`.
  void Print(const std::string& folder, bool as_json) const;

  Json json;
  std::string text;
  std::string extra_file = "";  // A file that only this kind of study writes.
};

// Runs a study in its folder, which it locks from the first Run until it is
// destroyed. Use it on the main thread, while no other threads exist.
class StudySession {
 public:
  struct Options {
    std::string command;  // the subcommand that Slurm tasks run
    // Saved as study.textproto. Slurm tasks receive this file and only the
    // flags --dir, --threads, --processes and --cells.
    v1::StudyConfig config;
    StudyFlags flags;
    CellRules rules = {};
  };

  explicit StudySession(Options options);
  ~StudySession();
  StudySession(const StudySession&) = delete;
  StudySession& operator=(const StudySession&) = delete;

  const std::string& folder() const { return folder_; }

  // Fills in the cells' data facts and runs the unfinished cells. May be called
  // again with other cells. Returns FailedPrecondition if another study is
  // running in the folder, or an error from the data, the folder or Slurm.
  absl::StatusOr<CellsEnd> Run(std::vector<Cell>* cells);

  // Carries out the command, prints any error and returns the exit code. With
  // --cells, it runs only those cells, which `find_cells` must include in its
  // result. Otherwise it calls `study`, which calls Run and writes the report,
  // and prints the summary.
  int Conduct(
      absl::FunctionRef<std::vector<Cell>(const std::vector<std::string>&)>
          find_cells,
      absl::FunctionRef<absl::StatusOr<StudySummary>()> study);

  // Both describe all cells that have been run so far.
  bool interrupted() const { return interrupted_; }
  int ExitCode() const;

 private:
  absl::Status TakeFolder();
  absl::StatusOr<CellsEnd> RunHereOrOnSlurm(const std::vector<Cell>& cells);
  // Does not lock the folder, because the parent study may hold the lock.
  int RunNamed(const std::vector<std::string>& names,
               const std::vector<Cell>& all);
  void Record(const CellsEnd& end);

  const Options options_;
  const std::string folder_;
  int lock_ = -1;  // the descriptor of the locked folder
  bool interrupted_ = false, failed_ = false;
};

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_STUDY_STUDY_SESSION_H_
