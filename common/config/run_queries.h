// Simple questions about a run that its configuration alone answers.
#ifndef PARLEY_COMMON_CONFIG_RUN_QUERIES_H_
#define PARLEY_COMMON_CONFIG_RUN_QUERIES_H_

#include <cstdint>
#include <string>

#include "parley/v1/run.pb.h"

namespace parley {

// Returns whether the run has a model, and so rounds.
bool HasModel(const v1::RunConfig& config);

// Returns whether None and nil among words are categories, as they are in R.
bool KeepsNone(const v1::RunConfig& config);

// Returns whether the clients describe their own data. The coordinator
// describes data.train by itself.
bool ClientsDescribe(const v1::RunConfig& config);

// Returns whether the sites answer with sums or messages instead of updates.
bool SendsNoUpdates(const v1::RunConfig& config);

// Returns whether the run's workload decides which round is the last.
bool EndsItself(const v1::RunConfig& config);

// Returns whether privacy.dp needs the number of rows, and the run lacks it.
bool LacksDpRows(const v1::RunConfig& config);

// Returns whether the run cannot go on without any of the clients of round 1.
bool NeedsSameClients(const v1::RunConfig& config);

// Returns whether a round is meant to use only some of the clients.
bool SamplesClients(const v1::RunConfig& config);

// Returns whether the run trains on the sites' own data, and has no setting
// that lets it go on without some of them. Their rows have no substitute.
bool NeedsItsSites(const v1::RunConfig& config);

// Returns whether the run's clients check in and leave.
bool ChecksIn(const v1::RunConfig& config);

// Returns how many clients a round of such a run selects, including the extra
// ones. It is at least 1, even if the values are invalid.
int32_t CheckInCohort(const v1::Cohort& cohort);

// Returns whether the run measures more than loss and accuracy. FillDefaults
// leaves this field unset.
bool Measures(const v1::RunConfig& config);

// Returns whether each client keeps some of the model's tensors for itself.
bool HasPersonalLayers(const v1::RunConfig& config);

// Returns whether the run has differential privacy for rows or persons.
bool ProtectsRows(const v1::RunConfig& config);

// Returns whether the client with partition `part`, from 0, is faulty.
bool IsFaulty(const v1::RunConfig& config, int64_t part);

// Returns whether the probe of diagnostics.average_direction is data.train.
bool ProbesTrainingRows(const v1::RunConfig& config);

// The clients of a round if all partitions, or else cohort.min clients, are
// registered.
struct PlannedCohort {
  int64_t registered = 0;
  int64_t needed = 0;  // The answers that complete a round.
  int64_t asked = 0;   // With cohort.over_selection.
};

// `config` must have its defaults filled in.
PlannedCohort PlanCohort(const v1::RunConfig& config);

// Returns whether the run has an outcome, as one with a formula does, a filter
// or a derived column.
inline bool HasQuestion(const v1::Data& data) {
  return !(data.outcome().empty() && data.where().empty() &&
           data.derive().empty());
}

struct SqlSource {
  bool empty() const { return text.empty(); }
  bool operator==(const SqlSource&) const = default;

  std::string text = {};
  bool duckdb = false;  // Otherwise it is for SQLite, and no longer runs.
};

// Takes a PlannedQuery or a SiteDataset.
template <typename Message>
SqlSource SqlOf(const Message& message) {
  if (message.duckdb().empty()) return {message.sql()};
  return {message.duckdb(), true};
}

// Returns the SQL by which the plan defines the data set, which may be empty.
SqlSource PlannedSql(const v1::StudyPlan& plan, const std::string& dataset);

inline SqlSource PlannedSql(const v1::RunConfig& config) {
  return PlannedSql(config.study(), config.data().dataset());
}

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_RUN_QUERIES_H_
