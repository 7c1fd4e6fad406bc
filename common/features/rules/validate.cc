#include "common/features/rules/validate.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/config/hooks.h"
#include "common/config/ranges.h"
#include "common/features/rules/rules.h"

namespace parley {

std::vector<Problem> ValidateRun(const v1::RunConfig& config) {
  std::vector<Problem> problems = HooksOf<RunHooks>().find_unavailable(config);
  if (!problems.empty()) return problems;
  CheckRanges(config, "", &problems);
  CheckRules(config, &problems);
  return problems;
}

absl::Status CheckRun(const v1::RunConfig& config) {
  const std::vector<Problem> problems = ValidateRun(config);
  if (problems.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrJoin(
      problems, "\n", [](std::string* out, const Problem& problem) {
        absl::StrAppend(out, problem.path, " ", problem.text);
      }));
}

}  // namespace parley
