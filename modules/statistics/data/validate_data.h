// Reads the rows that a run's `describe.validation` is about.
#ifndef PARLEY_MODULES_STATISTICS_DATA_VALIDATE_DATA_H_
#define PARLEY_MODULES_STATISTICS_DATA_VALIDATE_DATA_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "modules/statistics/description/description_counts.h"
#include "modules/statistics/description/site_table.h"
#include "modules/statistics/validation/validation_site.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Takes the result of ReadOwnTable, and keeps its order. Returns
// InvalidArgument if it has no rows, or a value that does not suit the
// settings.
absl::StatusOr<std::vector<PredictedRow>> PredictedRowsOf(
    const v1::Validation& settings, const SiteTable& table);

// Returns a client's answer to a question of the run's validation, and sets
// *rows_hash to a hash of the rows that it is based on.
absl::StatusOr<v1::UpdateReady> ValidateOwn(
    const std::string& spec, const v1::RunConfig& config,
    const SiteThreshold& threshold, const v1::ValidationQuestion& question,
    uint64_t* rows_hash);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DATA_VALIDATE_DATA_H_
