// A cell's folder: that of a run, as `parley run` would leave it.
#ifndef PARLEY_MODULES_PAPERS_STUDY_PIPELINE_CELL_FOLDER_H_
#define PARLEY_MODULES_PAPERS_STUDY_PIPELINE_CELL_FOLDER_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "modules/papers/study/pipeline/cell.h"
#include "parley/v1/admin.pb.h"

namespace parley {

// Where the cell's run is, below the study's folder.
std::string CellFolder(const std::string& study_folder, const Cell& cell);

// Says in each cell's run what its data tells, as a coordinator does before it
// begins: run files of finished cells can be compared then. Reads each data set
// once. Errors as ProbeData.
absl::Status StateDataFacts(absl::Span<Cell> cells);

// How the run ended that `folder` has. NotFound: it has not ended, or is of
// another run file than the cell's.
absl::StatusOr<v1::RunStatus> EndOfCell(const std::string& folder,
                                        const Cell& cell);

// Removes the status of an earlier attempt, if `folder` has one, so that it is
// not taken for the result of the next.
absl::Status RemoveCellStatus(const std::string& folder);

// Leaves the cell's own run there where that was interrupted and can go on from
// a checkpoint. Else empties the folder, of whatever run, and puts the run file
// there. Any code of the file system.
absl::Status PrepareCellFolder(const std::string& folder, const Cell& cell);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_PIPELINE_CELL_FOLDER_H_
