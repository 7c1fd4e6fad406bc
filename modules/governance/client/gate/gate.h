// The check that every run passes before anything is computed from a site's
// rows. docs/disclosure.md says what it stops and what it does not.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_GATE_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_GATE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/sdk/trainer.h"
#include "modules/governance/client/gate/column_checks.h"
#include "modules/governance/client/gate/similar_runs.h"
#include "modules/governance/client/row_history.h"
#include "modules/statistics/description/description_counts.h"
#include "modules/tables/client/datasets.h"
#include "parley/v1/fit.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns whether the gate reads the run's rows. This depends on no row.
bool ChecksRows(const RunData& data, const v1::RunConfig& config);

// The gate of one session. It reads the whole file, unless neither it nor the
// run has changed since the previous call. Thread-compatible.
class Gate {
 public:
  // If `history` is null, the gate keeps its own in memory.
  explicit Gate(std::shared_ptr<RowHistory> history);

  // Checks and records the run's rows. Returns holds only for Site.HOLD. An
  // error means that the site refuses the run, and may be sent to the
  // coordinator.
  absl::StatusOr<Holds> Admit(const RunData& data, const v1::RunConfig& config,
                              RowReader reader,
                              const std::string& submitted_by);

  // Returns what Admit would for Site.HOLD, or no holds instead of an error.
  // Records nothing. Do not call Admit until these holds have been approved.
  Holds Preview(const RunData& data, const v1::RunConfig& config,
                RowReader reader);

  // These apply to the run that has just been admitted.

  // What its survey and its description must withhold.
  const SiteThreshold& threshold() const { return threshold_; }
  // With local.newton.lacking, what the site lacks. If it is left out, nothing
  // may be computed from its rows.
  const v1::SiteGap& gap() const { return gap_; }
  // Returns a trainer that withholds the results of too few rows, and reports
  // the gap.
  absl::StatusOr<std::unique_ptr<Trainer>> Guard(
      absl::StatusOr<std::unique_ptr<Trainer>> trainer) const;

 private:
  // Updates the members, and checks what does not depend on other runs.
  absl::Status Check(const RunData& data, const v1::RunConfig& config,
                     RowReader reader);
  absl::Status CheckCluster(const std::string& spec,
                            const v1::RunConfig& config) const;
  absl::Status CheckSize(const v1::RunConfig& config) const;
  absl::Status CheckGroups(const v1::RunConfig& config) const;
  absl::Status CheckBatches(const v1::RunConfig& config, int64_t rows) const;

  // A site that is left out reveals nothing of its rows, except by its levels.
  bool ComparesRows() const {
    return rules_.compares() && (!gap_.left_out() || !gap_.levels().empty());
  }

  const std::shared_ptr<RowHistory> history_;
  DisclosureRules rules_;
  SiteThreshold threshold_;
  RowCensus census_;
  v1::SiteGap gap_;
  std::string columns_key_;  // What columns_ was computed for.
  CheckedColumns columns_;
  Holds previewed_;
  std::optional<Holds> admitted_;  // Admit's result for census_ and columns_.
};

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_GATE_H_
