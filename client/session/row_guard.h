// Keeps a run's filter, formula, derived columns and weights from singling
// people out. docs/privacy.md says what this stops and what it does not.
#ifndef PARLEY_CLIENT_SESSION_ROW_GUARD_H_
#define PARLEY_CLIENT_SESSION_ROW_GUARD_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/session/datasets.h"
#include "client/session/row_census.h"
#include "client/state/row_history.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Why a run needs approval, for the site's administrator alone.
using Holds = std::vector<std::string>;

// Returns whether a site checks the run's rows. This depends on no row.
bool ChecksRows(const RunData& data, const v1::RunConfig& config);

// The checks of one session. They read the whole file, unless neither it nor
// the run has changed since the previous call. Thread-compatible.
class RowGuard {
 public:
  // If `history` is null, the guard keeps its own in memory.
  explicit RowGuard(std::shared_ptr<RowHistory> history);

  // Call it before anything is computed from the rows. It records them, and
  // returns holds only for Site.HOLD. An error means that the site refuses the
  // run, and may be sent to the coordinator.
  absl::StatusOr<Holds> Admit(const RunData& data, const v1::RunConfig& config,
                              RowReader reader,
                              const std::string& submitted_by);
  // Returns what Admit would for Site.HOLD, or no holds instead of an error.
  // Records nothing.
  Holds Preview(const RunData& data, const v1::RunConfig& config,
                RowReader reader);

 private:
  // Updates census_, and checks what does not depend on other runs.
  absl::Status CheckCensus(const RunData& data, const v1::RunConfig& config,
                           RowReader reader);

  const std::shared_ptr<RowHistory> history_;
  RowCensus census_;
  std::optional<Holds> admitted_;  // Admit's result for census_.
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_ROW_GUARD_H_
