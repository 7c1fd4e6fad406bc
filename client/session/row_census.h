// Finds out which rows of a site's CSV file a run would use.
#ifndef PARLEY_CLIENT_SESSION_ROW_CENSUS_H_
#define PARLEY_CLIENT_SESSION_ROW_CENSUS_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "parley/v1/row_history.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// A survey reads all columns that a run may use, and ignores the weights.
enum class RowReader { kSurvey, kTrainer };

struct RowCensus {
  std::string key;  // Identifies the file's state and the run's question.
  int64_t offered = 0;
  int64_t used = 0;  // Selected, complete and not of weight 0.
  v1::RowSet rows;   // Those that are used.
  // A derived column that sets fewer than min_rows rows apart, or "".
  std::string rare_column;
  // The run has chosen an outcome with a class of fewer than min_rows rows.
  bool has_rare_label = false;
};

// Brings `census` up to date, and returns whether that took a pass over the
// file. `spec` is a --data value for a CSV file. Fails like CheckRun and
// CsvRows, or if the file can be read only once.
absl::StatusOr<bool> UpdateCensus(const std::string& spec,
                                  const v1::RunConfig& config, RowReader reader,
                                  int64_t min_rows, RowCensus& census);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_ROW_CENSUS_H_
