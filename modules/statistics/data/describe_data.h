// Reads the CSV data that a run's `describe` is about.
#ifndef PARLEY_MODULES_STATISTICS_DATA_DESCRIBE_DATA_H_
#define PARLEY_MODULES_STATISTICS_DATA_DESCRIBE_DATA_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/base/json.h"
#include "modules/statistics/description/description_counts.h"
#include "modules/statistics/description/site_table.h"
#include "parley/v1/run.pb.h"

namespace parley {

DescriptionOptions DescriptionOptionsOf(const v1::RunConfig& config);

// Reads the run's columns and any outcome from the rows that the run selects
// from the data that `spec` names (own_data_form.h). Returns InvalidArgument if
// it is not CSV data, and the errors of CsvRows.
absl::StatusOr<SiteTable> ReadOwnTable(const std::string& spec,
                                       const v1::RunConfig& config);

// Returns a client's answer to a question of the run's description.
// If `rows_hash` is not null, it is set to a hash of the rows that were read.
absl::StatusOr<v1::UpdateReady> DescribeOwn(
    const std::string& spec, const v1::RunConfig& config,
    const SiteThreshold& threshold, const v1::DescribeQuestion& question,
    uint64_t* rows_hash = nullptr);

// Returns the description of data.train, with its partitions as the sites.
absl::StatusOr<Json> DescribeTrain(const v1::RunConfig& config);

struct RevealingSums {
  const char* what;
  const char* advice;
};

// Checks the regressions whose sums the run's `describe` sends for the result
// of ReadOwnTable. Returns nullopt unless a person's leverage exceeds the
// limit.
absl::StatusOr<std::optional<RevealingSums>> FindRevealingSums(
    const v1::RunConfig& config, const SiteTable& table,
    absl::Span<const int64_t> persons, double max_leverage);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DATA_DESCRIBE_DATA_H_
