// A model's measures as a tally whose size does not depend on the rows.
#ifndef PARLEY_COMMON_PRIVACY_MEASURES_TALLY_H_
#define PARLEY_COMMON_PRIVACY_MEASURES_TALLY_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/privacy/tally.h"

namespace parley {

// Adds entries whose names start with "measures:". `measures` is a serialized
// v1::Measures, and `classes` is 0 for a regression. Returns InvalidArgument if
// they do not match.
absl::Status TallyMeasures(absl::string_view measures, int64_t classes,
                           Tally& tally);

// Returns the serialized v1::Measures of a sum of such tallies, or an empty
// string if it has none. Returns InvalidArgument if the entries are malformed.
absl::StatusOr<std::string> MeasuresOfTally(const Tally& sum, int64_t classes);

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_MEASURES_TALLY_H_
