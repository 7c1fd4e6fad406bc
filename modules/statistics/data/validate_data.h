// Reads the rows that a run's `describe.validation` is about.
#ifndef PARLEY_MODULES_STATISTICS_DATA_VALIDATE_DATA_H_
#define PARLEY_MODULES_STATISTICS_DATA_VALIDATE_DATA_H_

#include "absl/status/statusor.h"
#include "modules/statistics/description/site_table.h"
#include "modules/tables/answers/declared_table.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/validation.pb.h"

namespace parley {

// Returns a client's answer to a question of the run's validation, or
// InvalidArgument if the table has no rows or a value that does not suit it.
absl::StatusOr<v1::UpdateReady> ValidateOwn(
    const SiteTable& table, const v1::RunConfig& config, DeclaredTable& run,
    const v1::ValidationQuestion& question);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DATA_VALIDATE_DATA_H_
