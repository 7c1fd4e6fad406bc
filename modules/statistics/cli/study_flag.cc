#include "modules/statistics/cli/study_flag.h"

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/config_errors.h"
#include "common/config/config_text.h"
#include "common/config/ranges.h"
#include "common/config/text_format.h"
#include "modules/governance/rules/plan_rules.h"

namespace parley {

void StudyFlag::AddTo(Flags& flags) {
  flags.Add("study", &path, "PLAN",
            "Run within the study that this file plans; see\n"
            "parley study plan.");
}

absl::Status StudyFlag::Apply(const Flags& flags,
                              std::vector<std::string>& sets) const {
  PARLEY_RETURN_IF_ERROR(flags.CheckNotEmpty({"study"}));
  if (path.empty()) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadConfigFile(path));
  PARLEY_RETURN_IF_ERROR(CheckConfigText(text, path));
  const ConfigText parsed =
      ConfigText::Parse(text, v1::StudyPlan::default_instance());
  v1::StudyPlan plan;
  plan.CopyFrom(parsed.message());
  std::vector<Problem> problems;
  CheckRanges(plan, "", &problems);
  Complaints complaints(&problems);
  CheckPlan(plan, "", complaints);
  ConfigErrors errors(path, parsed);
  for (const Problem& problem : problems) errors.AddProblem(problem);
  sets.insert(sets.begin(), absl::StrCat("study={", OneLineText(plan), "}"));
  return errors.ToStatus();
}

}  // namespace parley
