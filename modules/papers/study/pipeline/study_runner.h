// Runs the cells of a study, several at once, those that are not done yet.
#ifndef PARLEY_MODULES_PAPERS_STUDY_PIPELINE_STUDY_RUNNER_H_
#define PARLEY_MODULES_PAPERS_STUDY_PIPELINE_STUDY_RUNNER_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/base/mutex.h"
#include "modules/papers/study/pipeline/cell.h"
#include "tools/sim/simulator.h"

namespace parley {

struct CellState {
  enum Kind {
    kWaiting,
    kRunning,
    kFinished,
    kFailed,
    kStopped,  // or broken off
  };
  Kind kind = kWaiting;
  bool reused = false;    // was done already
  std::string reason;     // why it failed or was stopped
  bool diverged = false;  // That is why it failed.
  int64_t rounds = 0;     // committed
  double share = 0;       // done of the round after them, where it is known
  double seconds = 0;     // that it took; 0 where it was reused
};

// For reports: "finished", "interrupted", ...
const char* NameOf(CellState::Kind kind);

// How it went with some cells.
struct CellsEnd {
  std::vector<CellState> states;
  bool interrupted = false;
};

// Runs the cells of one study: in this process, in other processes or on Slurm.
class CellExecutor {
 public:
  virtual ~CellExecutor() = default;

  // Returns the study's folder.
  virtual const std::string& folder() const = 0;
  // Fills in the cells' data facts, runs the unfinished cells and returns the
  // state of each. May be called again with other cells.
  virtual absl::StatusOr<std::vector<CellState>> Run(
      std::vector<Cell>* cells) = 0;
  // Returns true if any call of Run was interrupted.
  virtual bool interrupted() const = 0;
};

// Returns true if a round has lost a gossip peer because it diverged. Real
// peers continue without it, so the run itself does not fail.
bool HasDivergedPeer(const RoundReport& report);

// What a study may have its own way. Each function may be null, and is called
// by several threads at once.
struct CellRules {
  // In place of Simulate; leaves in options.folder what that does.
  std::function<absl::Status(SimulatorOptions options)> simulate;
  // Whether the cell is simulated even where the others are run by processes.
  std::function<bool(const Cell&)> only_simulated;
  // Whether a run that has diverged is a result: it is not run again, and is no
  // failure of the study.
  bool accepts_divergence = false;
  // Whether each cell's CPU time is saved for CpuSecondsOfCell.
  bool records_cpu_time = false;

  bool IsDone(const CellState& state) const {
    return state.kind == CellState::kFinished ||
           (state.kind == CellState::kFailed && accepts_divergence &&
            state.diverged);
  }
};

// Steps × rounds, with what a round costs besides: what time is guessed by.
double CostOf(const v1::RunConfig& config);

// How the run ended that the cell's folder has; kWaiting: it has not.
CellState StateOfCell(const std::string& folder, const Cell& cell);

// Returns the CPU time of the run in a cell's folder, including its child
// processes and interrupted attempts, or NaN if none was recorded. Runs that
// execute at the same time in one process share that period's CPU time equally.
double CpuSecondsOfCell(const std::string& folder);

// Of all cells of a study in its folder; kWaiting: to be run, also again where
// one failed or was stopped.
std::vector<CellState> StatesOfFinished(const std::vector<Cell>& cells,
                                        const std::string& folder,
                                        const CellRules& rules = {});

// Thread-safe.
class StudyRunner {
 public:
  struct Options {
    std::string folder;  // of the study
    int threads = 1;     // cells at once
    // Runs the cell in its folder, as PrepareCellFolder has left it, and
    // returns when the run is over. Returns any error that kept the run from
    // writing its status. If it is null, cells are simulated.
    std::function<absl::Status(const Cell& cell, const std::string& folder)>
        run;
    CellRules rules;
    // Asked now and then while a cell is simulated, by the thread that does it;
    // true is as Stop. May be null.
    std::function<bool()> interrupted;
    // At every start and end of a cell; must not block.
    std::function<void(size_t cell, const CellState&)> on_change;
    // What simulated runs warn of; of each run the first warning.
    std::function<void(const std::string&)> say;
  };

  // `cells` is borrowed; facts stated (StateDataFacts).
  StudyRunner(const std::vector<Cell>& cells, Options options);

  // Runs all that are not finished, on the calling thread where threads is 1,
  // and returns once they are or Stop was called. A cell that fails does not
  // keep the others from running.
  void Run();
  // Breaks off what is under way and begins nothing else.
  void Stop();
  bool stopping() const;

  std::vector<CellState> states() const;
  // Until all is done, guessed from what is done. Zero while nothing is known.
  absl::Duration Remaining() const;

 private:
  void RunCell(size_t index);
  absl::Status SimulateCell(size_t index, const std::string& folder,
                            std::string* first_warning);
  void TakeShare(size_t index, double share);
  void Change(size_t index, CellState state);
  // Divides the CPU time since the last call among the running cells.
  void ChargeCpuTime() REQUIRES(mu_);
  absl::Status SaveCpuTime(size_t index, const std::string& folder);
  double DoneOf(size_t index) const REQUIRES(mu_);  // a share of its rounds
  // Seconds a unit of CostOf: its own where it has run for a while, else of
  // cells of the same local algorithm where some are done, else of all. 0:
  // nothing is known.
  double RateOf(size_t index) const REQUIRES(mu_);

  const std::vector<Cell>& cells_;
  const Options options_;
  mutable Mutex mu_;
  std::vector<CellState> states_ GUARDED_BY(mu_);
  std::vector<absl::Time> began_ GUARDED_BY(mu_);  // their first rounds
  std::vector<double> cpu_seconds_ GUARDED_BY(mu_);
  double charged_seconds_ GUARDED_BY(mu_) = 0;
  bool stopping_ GUARDED_BY(mu_) = false;
};

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_PIPELINE_STUDY_RUNNER_H_
