// The rows that diagnostics.average_direction measures on.
#ifndef PARLEY_MODULES_PAPERS_CURVATURE_PROBE_ROWS_H_
#define PARLEY_MODULES_PAPERS_CURVATURE_PROBE_ROWS_H_

#include "absl/status/statusor.h"
#include "common/data/dataset.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns up to the requested number of rows, sampled with the run's seed from
// the probe (read like data.test), or else from data.test. A probe equal to
// data.train means the rows that peers train on. Returns InvalidArgument if
// there are no rows, or an error of LoadTest or LoadAllParts.
absl::StatusOr<Dataset<double>> LoadProbeRows(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_CURVATURE_PROBE_ROWS_H_
