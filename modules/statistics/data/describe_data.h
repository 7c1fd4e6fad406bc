// Reads the CSV data that a run's `describe` is about.
#ifndef PARLEY_MODULES_STATISTICS_DATA_DESCRIBE_DATA_H_
#define PARLEY_MODULES_STATISTICS_DATA_DESCRIBE_DATA_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "common/base/json.h"
#include "modules/statistics/description/description_counts.h"
#include "modules/statistics/description/site_table.h"
#include "modules/tables/answers/declared_table.h"
#include "parley/v1/run.pb.h"

namespace parley {

DescriptionOptions DescriptionOptionsOf(const v1::RunConfig& config);

// Reads the run's columns and any outcome from the rows that the run selects
// from the data that `spec` names (own_data_form.h). Returns InvalidArgument if
// it is not CSV data, and the errors of CsvRows.
absl::StatusOr<SiteTable> ReadOwnTable(const std::string& spec,
                                       const v1::RunConfig& config);

// Like ReadOwnTable, but reads the rows only once for each run.
absl::StatusOr<const SiteTable*> TableOfRun(const std::string& spec,
                                            const v1::RunConfig& config,
                                            DeclaredTable& run);
uint64_t HashOfTable(const SiteTable& table);

// Returns a client's answer to a question of the run's description.
absl::StatusOr<v1::UpdateReady> DescribeOwn(
    const SiteTable& table, const v1::RunConfig& config, DeclaredTable& run,
    const v1::DescribeQuestion& question);

// Returns the description of data.train, with its partitions as the sites.
absl::StatusOr<Json> DescribeTrain(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DATA_DESCRIBE_DATA_H_
