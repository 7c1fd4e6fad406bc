// Checks that the runs of a cross-validation read the same data.
#ifndef PARLEY_MODULES_STATISTICS_CLI_SAME_ROWS_H_
#define PARLEY_MODULES_STATISTICS_CLI_SAME_ROWS_H_

#include <cstdint>
#include <map>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/json.h"
#include "parley/v1/summary.pb.h"
#include "parley/v1/validation.pb.h"

namespace parley {

// Compares the numbers of rows in a series of runs. Thread-compatible.
class RowCountCheck {
 public:
  // Returns the rows in a result's provenance. Returns FailedPrecondition if it
  // has left out a site, if a site has offered another number of rows before,
  // or if an earlier run with the same non-empty `selection` has used another
  // number.
  absl::StatusOr<v1::RowFlow> Add(const Json& result,
                                  const std::string& selection = "");

 private:
  std::map<std::string, int64_t> counts_;  // By what is counted.
};

// Returns FailedPrecondition if two validations of one model differ by more
// than the order of the rows can explain.
absl::Status CheckSameMeasures(const v1::SiteValidation& first,
                               const v1::SiteValidation& last);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_SAME_ROWS_H_
