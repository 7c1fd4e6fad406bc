// The columns that a question reads besides its features and its outcome.
#ifndef PARLEY_MODULES_TABLES_QUESTION_AUXILIARY_COLUMNS_H_
#define PARLEY_MODULES_TABLES_QUESTION_AUXILIARY_COLUMNS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The CSV columns or derived columns that the likelihood reads besides the
// features, the outcome, and the time or the exposure. Each may be empty.
struct AuxiliaryColumns {
  // Returns those that are not empty, in the order in which they end each row.
  std::vector<std::string> Names() const;

  std::string weights, offset, entry, cluster, stratum;
};

// An invalid formula counts as none.
AuxiliaryColumns AuxiliaryColumnsOf(const v1::RunConfig& config);

// Returns InvalidArgument if the model's loss and measures would depend on an
// auxiliary column, since only the fit itself takes those into account.
absl::Status CheckEvaluable(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_QUESTION_AUXILIARY_COLUMNS_H_
