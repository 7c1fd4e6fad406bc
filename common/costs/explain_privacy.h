// What `parley explain` says about a run's `privacy`.
#ifndef PARLEY_COMMON_COSTS_EXPLAIN_PRIVACY_H_
#define PARLEY_COMMON_COSTS_EXPLAIN_PRIVACY_H_

#include <string>

#include "absl/status/statusor.h"
#include "common/base/json.h"
#include "parley/v1/run.pb.h"

namespace parley {

struct PrivacyExplanation {
  std::string text;            // Comment lines for a run file.
  Json json = Json::Object();  // With the members "secure_sum" and "dp".
};

// `config` is valid. If it lacks privacy.dp.rows, the noise is given for some
// example sizes. Passes on the other errors of PlanDp.
absl::StatusOr<PrivacyExplanation> ExplainPrivacy(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_COSTS_EXPLAIN_PRIVACY_H_
