// What a result answers: the lines that every summary, description and report
// prints, and a run folder's provenance.json (modules/tables/FORMAT.md).
#ifndef PARLEY_MODULES_TABLES_SURVEY_PROVENANCE_H_
#define PARLEY_MODULES_TABLES_SURVEY_PROVENANCE_H_

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/json.h"
#include "common/base/warning.h"
#include "common/report/result_files.h"
#include "parley/v1/fit.pb.h"
#include "parley/v1/provenance.pb.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/summary.pb.h"

namespace parley {

// The codes of the warnings that follow from a provenance's lists.
inline constexpr char kDifferentOutcomes[] = "different_outcomes";
inline constexpr char kColumnDropped[] = "column_dropped";
inline constexpr char kCategoriesMerged[] = "categories_merged";

// Returns what the run file says: the data set, the outcome, the filter, the
// derived columns, the formula and the knots.
v1::Provenance ProvenanceOf(const v1::RunConfig& config);

// The same, for a run folder that has no provenance.json.
v1::Provenance UnrecordedProvenance(const v1::RunConfig& config);

// Joins the names with commas, and shortens a long list.
std::string ListNames(std::vector<std::string> names);

// Records that a site or a column is left out, and why.
void Omit(const std::string& name, std::string reason,
          v1::Provenance::Omission* omission);

// Adds each count of `flow` to that of *total.
void AddFlow(const v1::RowFlow& flow, v1::RowFlow* total);

// Sets the outcome from the sites' names for it, and the flow from their flows
// if all have one.
void CombineSites(v1::Provenance* provenance);

// Returns the provenance of a result that used the rows of `sites`, which may
// differ from the surveyed ones. `provenance` may be an earlier return value.
// `parts` is the number of parts of data.train, if the run has it.
v1::Provenance ProvenanceOfSites(const v1::Provenance& provenance,
                                 const std::set<std::string>& sites,
                                 int64_t parts = 0);
// The same for a fit, whose numbers of rows and whose terms are compared too.
v1::Provenance ProvenanceOfFit(const v1::Provenance& provenance,
                               const v1::Fit& fit);

// Returns the reason for a refusal if the sites name different outcomes, or
// else "".
std::string DifferentOutcomes(const v1::Provenance& provenance);

// Returns lines such as "Filter: age >= 18" and "Warning: ...", each with a
// label before its first colon. They are not escaped.
std::vector<std::string> ProvenanceText(const v1::Provenance& provenance);
// Returns what was left out, dropped or merged, and the other warnings.
Warnings ProvenanceWarnings(const v1::Provenance& provenance);

// The JSON has the message's fields, and the lines above as "text". Reading it
// returns InvalidArgument if it is damaged.
Json ProvenanceToJson(const v1::Provenance& provenance);
std::string ProvenanceFileText(const v1::Provenance& provenance);
absl::StatusOr<v1::Provenance> ProvenanceFromJson(const Json& json);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_PROVENANCE_H_
