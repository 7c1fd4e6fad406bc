// Warnings about a site's table that show no person's values, and so reach the
// analyst.
#ifndef PARLEY_MODULES_TABLES_SURVEY_TABLE_WARNINGS_H_
#define PARLEY_MODULES_TABLES_SURVEY_TABLE_WARNINGS_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/warning.h"
#include "common/data/csv/csv_options.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The code of a warning whose subject is the column that identifies persons.
inline constexpr char kRepeatedPersons[] = "repeated_persons";

// Reads the table that `spec` names (own_data_form.h). The warnings do not
// depend on the run's filter. The first of `person_columns` that the table has
// identifies its persons.
Warnings TableWarnings(const std::string& spec, const v1::RunConfig& config,
                       const std::vector<std::string>& person_columns);
Warnings TableWarnings(CsvOptions csv, const v1::RunConfig& config,
                       const std::vector<std::string>& person_columns);

// Returns the strong signs of bad data in all columns of the table, whatever a
// run asks, or InvalidArgument for a faulty row. A table that cannot be opened
// has none, because the run reports that.
absl::StatusOr<Warnings> SignsInWholeTable(const CsvOptions& csv);
// Returns them as an error, if `spec` names a table.
absl::Status CheckWholeTable(const std::string& spec);

// Returns InvalidArgument, with their texts, if any of a run's `warnings` is a
// strong sign of bad data that no site has explained. Every kind of run passes
// its sites' warnings through this before it computes anything.
absl::Status RefuseBadData(const Warnings& warnings);

// Adds the sites to each warning, so that one that they share stands once. The
// facts about times become a sign of bad data if they differ, and are dropped.
Warnings WarningsOfSites(const std::map<std::string, Warnings>& by_site);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_TABLE_WARNINGS_H_
