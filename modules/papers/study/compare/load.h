// Reads a comparison's study file and expands it into candidates.
#ifndef PARLEY_MODULES_PAPERS_STUDY_COMPARE_LOAD_H_
#define PARLEY_MODULES_PAPERS_STUDY_COMPARE_LOAD_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "modules/papers/study/compare/plan.h"

namespace parley::compare {

// Parses and checks a study file. Returns InvalidArgument with all errors and
// their lines. A refused combination is an error only if one of its methods,
// values or scenarios would otherwise never run.
absl::StatusOr<Plan> LoadPlan(absl::string_view text, const std::string& path,
                              absl::Span<const std::string> overrides);

}  // namespace parley::compare

#endif  // PARLEY_MODULES_PAPERS_STUDY_COMPARE_LOAD_H_
