// Runs a study in stages, such as tuning and then repeating with several seeds,
// where the results of one stage decide the cells of the next.
#ifndef PARLEY_MODULES_PAPERS_STUDY_PIPELINE_STAGE_RUNNER_H_
#define PARLEY_MODULES_PAPERS_STUDY_PIPELINE_STAGE_RUNNER_H_

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "common/base/status_macros.h"
#include "modules/papers/study/pipeline/cell_folder.h"
#include "modules/papers/study/pipeline/study_runner.h"

namespace parley {

// `Result` holds what the study measures in one run. Its member `state` can be
// set to Result::kDiverged and Result::kFailed. Thread-compatible.
template <typename Result>
class StageRunner {
 public:
  // Fills in the result of the finished run in `folder`, including its state.
  using Reader = absl::FunctionRef<absl::Status(
      const std::string& folder, const v1::RunConfig& config, Result* result)>;

  // `executor` is borrowed.
  explicit StageRunner(CellExecutor& executor) : executor_(executor) {}

  // Adds a cell to the next stage. `result` must stay valid until that stage
  // has run. Cells with the same name share one run.
  void Add(Cell cell, Result* result) {
    std::vector<Result*>& results = results_[cell.name];
    if (results.empty()) cells_.push_back(std::move(cell));
    results.push_back(result);
  }

  // Runs the cells added since the last call, unless the study was interrupted,
  // and stores the results of those that have ended. Returns the first error of
  // the executor or of `read`.
  absl::Status RunStage(Reader read) {
    std::vector<Cell> cells = std::exchange(cells_, {});
    const auto results = std::exchange(results_, {});
    if (cells.empty() || interrupted()) return absl::OkStatus();
    PARLEY_ASSIGN_OR_RETURN(const std::vector<CellState> states,
                            executor_.Run(&cells));
    for (size_t i = 0; i < cells.size(); ++i) {
      const CellState& state = states[i];
      const std::vector<Result*>& shared = results.at(cells[i].name);
      Result* const result = shared.front();
      if (state.kind == CellState::kFinished) {
        PARLEY_RETURN_IF_ERROR(read(CellFolder(executor_.folder(), cells[i]),
                                    cells[i].config, result));
      } else if (state.kind == CellState::kFailed) {
        result->state = state.diverged ? Result::kDiverged : Result::kFailed;
      }
      for (Result* copy : shared) *copy = *result;
    }
    return absl::OkStatus();
  }

  bool interrupted() const { return executor_.interrupted(); }

 private:
  CellExecutor& executor_;
  std::vector<Cell> cells_;
  std::map<std::string, std::vector<Result*>> results_;  // By cell name.
};

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_PIPELINE_STAGE_RUNNER_H_
