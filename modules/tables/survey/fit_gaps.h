// What the sites of a fit with local.newton.lacking lack.
#ifndef PARLEY_MODULES_TABLES_SURVEY_FIT_GAPS_H_
#define PARLEY_MODULES_TABLES_SURVEY_FIT_GAPS_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "parley/v1/fit.pb.h"

namespace parley {

inline constexpr char kLackingBlob[] = "lacking";

// Returns an empty message if the site lacks nothing.
const v1::SiteGap& GapOf(const v1::Fit& fit, const std::string& site);

// The pooled fit has the complete cases of the sites that are not left out.
inline bool IsInPooledFit(const v1::SiteGap& gap) {
  return !gap.left_out() && gap.variables().empty();
}

// Returns a predicate, such as "lacks bmi".
std::string GapText(const v1::SiteGap& gap);

// Returns FailedPrecondition if the gaps leave none of `sites` sites in the
// pooled fit.
absl::Status CheckAnyIsPooled(
    const google::protobuf::RepeatedPtrField<v1::SiteGap>& gaps, int64_t sites);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_FIT_GAPS_H_
