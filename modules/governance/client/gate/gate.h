// The check that every run passes before anything is computed from a site's
// rows. docs/disclosure.md says what it stops and what it does not.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_GATE_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_GATE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/sdk/trainer.h"
#include "client/session/row_edits.h"
#include "modules/governance/client/gate/row_census.h"
#include "modules/governance/client/gate/similar_runs.h"
#include "modules/governance/client/row_history.h"
#include "modules/tables/answers/declared_table.h"
#include "modules/tables/client/datasets.h"
#include "modules/tables/csv/table_snapshot.h"
#include "parley/v1/fit.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns whether the gate reads the run's rows. This depends on no row.
bool ChecksRows(const RunData& data, const v1::RunConfig& config);

// What the site's administrator has decided about a run.
struct SiteDecisions {
  Holds approved = {};
  // The study's plan in force, the ID of its request, and what that showed.
  v1::StudyPlan study = {};
  std::string plan = {};
  v1::SmallDifference::Choice choice = v1::SmallDifference::ASK;
  SmallDifferences differences = {};
  bool unread = false;  // The request is older than such lists.
};

// The gate of one session. It reads the whole file, unless neither it nor the
// run has changed since the previous call. An error means that the site refuses
// the run, and may be sent to the coordinator. Thread-compatible.
class Gate {
 public:
  // If `history` is null, the gate keeps its own in memory.
  explicit Gate(std::shared_ptr<RowHistory> history);

  void SetDecisions(SiteDecisions decisions);

  // Checks the run's rows, and then does what Commit does.
  absl::StatusOr<Holds> Admit(const RunData& data, const v1::RunConfig& config,
                              RowReader reader,
                              const std::string& submitted_by);

  // Returns what Admit would for Site.HOLD, or no holds instead of an error.
  // Records only that the run is held.
  Holds Preview(const RunData& data, const v1::RunConfig& config,
                RowReader reader, const std::string& submitted_by = "");

  // These apply to the run that has just been admitted.

  // Its workload must read the data in a scope of the snapshot, and declare its
  // sums to the table.
  TableSnapshot& snapshot() { return snapshot_; }
  DeclaredTable& table() { return *table_; }
  // With local.newton.lacking, what the site lacks. If it is left out, nothing
  // may be computed from its rows.
  const v1::SiteGap& gap() const { return gap_; }
  bool has_replaced_extreme_values() const { return snapshot_.has_edits(); }
  int64_t rare_rows() const {
    return rows_with_rare_ - std::ssize(census_.used);
  }
  bool has_left_out_rare_persons() const { return has_left_out_rare_; }
  // Declares the trainer's sums. Returns one that sends no others, withholds
  // the results of too few rows, and reports the gap.
  absl::StatusOr<std::unique_ptr<Trainer>> Guard(
      absl::StatusOr<std::unique_ptr<Trainer>> trainer,
      bool evaluates_only = false);
  // Like Guard, for a trainer that `make` can make with edits. These let the
  // site take part where Guard would refuse the run.
  absl::StatusOr<std::unique_ptr<Trainer>> MakeGuarded(
      absl::FunctionRef<
          absl::StatusOr<std::unique_ptr<Trainer>>(const RowEdits&)>
          make);
  // The edits of the latest trainer.
  const RowEdits& edits() const { return edits_; }

  // Compares the rows and all that has been declared with earlier runs, and
  // records them. Returns holds only for Site.HOLD. If one of them is not
  // approved, nothing may be sent until it is, and this has been called again.
  absl::StatusOr<Holds> Commit();
  bool is_held() const { return is_held_; }

 private:
  // These two update the members, and check what does not depend on other runs.
  absl::Status Check(const RunData& data, const v1::RunConfig& config,
                     RowReader reader);
  absl::Status CheckRows(RowReader reader);
  // Finds the plan's differences for the run's data set, and leaves out any
  // persons.
  absl::Status ApplyChoice(RowReader reader);
  // Leaves out these persons, and the few for whom it would refuse the run.
  absl::Status LeaveOut(std::set<uint64_t> persons, RowReader reader);
  absl::Status LeaveOutForRun(const std::set<uint64_t>& persons,
                              RowReader reader);
  absl::Status ReplaceExtremeValues(RowReader reader);
  absl::StatusOr<std::set<uint64_t>> FindRare(int64_t most) const;
  // Leaves out the rare ones of the `used` persons too. Returns false, and
  // keeps them, if they are more than `most`.
  absl::StatusOr<bool> LeaveOutRare(const std::set<uint64_t>& persons,
                                    const PersonHasher& hash_of,
                                    RowReader reader, int64_t used,
                                    int64_t most);
  void Omit(const std::set<uint64_t>& persons, PersonHasher hash_of);
  absl::Status TakeCensus(RowReader reader);
  bool IsNearEarlierRows() const;
  void MakeTable();
  // The trainer must have `edits_`.
  absl::StatusOr<std::unique_ptr<Trainer>> GuardEdited(
      absl::StatusOr<std::unique_ptr<Trainer>> trainer, bool evaluates_only);
  absl::Status CheckOtherFolds(RowReader reader);
  absl::Status CheckAsFold(RowReader reader, bool trains);
  // Returns all that Commit has to compare.
  v1::RowHistory Entries() const;
  void ListAsSimilar(const Holds& differences, bool refused, bool held,
                     v1::RowHistory& history) const;
  absl::Status CheckUnit();
  absl::Status CheckCluster() const;
  absl::Status CheckSize() const;
  absl::Status CheckGroups() const;
  absl::Status CheckBatches(int64_t rows) const;

  // A site that is left out reveals nothing of its rows, except by its levels.
  bool ComparesRows() const {
    return checks_rows_ && rules_.apply &&
           (!gap_.left_out() || !gap_.levels().empty());
  }

  const std::shared_ptr<RowHistory> history_;
  SiteDecisions decisions_;
  TableSnapshot snapshot_;
  std::string version_;  // Of the snapshot.
  std::string submitter_;

  std::string key_;  // Identifies the run and the file that the rest is for.
  RunData data_;
  v1::RunConfig config_;
  bool checks_rows_ = false;
  DisclosureRules rules_;
  SmallDifferences accepted_;
  SiteThreshold threshold_;
  RowCensus census_;
  v1::SiteGap gap_;
  RowEdits edits_;
  std::unique_ptr<DeclaredTable> table_ = std::make_unique<DeclaredTable>();
  v1::RowHistory other_folds_;
  std::optional<Holds> committed_;
  bool is_held_ = false;
  bool has_left_out_rare_ = false;
  int64_t rows_with_rare_ = 0;  // Before it has left them out.
  bool may_split_ = true;       // Otherwise the site holds out no rows.
  // FindRecurringPersons of the snapshot's file, once it has been called.
  std::optional<std::string> person_column_;
  bool has_trainer_ = false;  // It has the rows that were checked.
};

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_GATE_H_
