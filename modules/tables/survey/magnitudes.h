// Notices a site whose features are on another scale than the others', in a run
// without data.prepare, whose survey has no statistics of the columns.
#ifndef PARLEY_MODULES_TABLES_SURVEY_MAGNITUDES_H_
#define PARLEY_MODULES_TABLES_SURVEY_MAGNITUDES_H_

#include <map>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "common/data/csv/csv_options.h"
#include "parley/v1/run.pb.h"

namespace parley {

// DataSummary.magnitude is from -kMostMagnitude to kMostMagnitude.
inline constexpr int kMostMagnitude = 32;

// Returns DataSummary.magnitude of the first rows, unless they have too few
// numbers, or cannot be read.
std::optional<int> MagnitudeOf(const CsvOptions& csv);

// `sites` has the name of a site with each magnitude, or "" if that is hidden.
// Returns InvalidArgument if two are far apart, and the run ComparesUnits.
absl::Status CheckMagnitudes(const std::map<int, std::string>& sites,
                             const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_MAGNITUDES_H_
