#include <algorithm>

#include "common/config/run_queries.h"
#include "common/config/workloads/kinds.h"
#include "common/config/workloads/workload.h"

namespace parley {

absl::Span<const Workload> AllWorkloads() {
  using Run = const v1::RunConfig&;
  static const Workload kTable[] = {
      {.kind = WorkloadKind::kMessages,
       .setting = "messages",
       .is_selected = [](Run run) { return run.has_messages(); },
       .answers = Workload::Answers::kOpaque,
       .ends_itself = true,
       .has_app = true},
      TreesWorkload(),
      {.kind = WorkloadKind::kDescription,
       .setting = "describe",
       .is_selected = DescribesOnly,
       .is_exact_analysis = true},
      FitWorkload(),
      {.kind = WorkloadKind::kTraining,
       .is_selected = [](Run) { return true; }}};
  return kTable;
}

const Workload& WorkloadOf(const v1::RunConfig& config) {
  const absl::Span<const Workload> all = AllWorkloads();
  return *std::ranges::find_if(
      all, [&config](const Workload& one) { return one.is_selected(config); });
}

bool Describes(const v1::RunConfig& config) { return config.has_describe(); }

}  // namespace parley
