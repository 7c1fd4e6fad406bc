#include "common/config/workload.h"

#include <algorithm>

#include "common/config/workloads/kinds.h"

namespace parley {

Workload MessagesWorkload() {
  return {.kind = WorkloadKind::kMessages,
          .setting = "messages",
          .is_selected =
              [](const v1::RunConfig& run) { return run.has_messages(); },
          .fill_defaults =
              [](v1::RunConfig* run) {
                // An app's numbers are summed on one scale, whatever they mean.
                if (run->privacy().has_secure_sum() &&
                    run->precision() == v1::DTYPE_UNSPECIFIED) {
                  run->set_precision(v1::FLOAT64);
                }
              },
          .answers = Workload::Answers::kOpaque,
          .ends_itself = true,
          .has_app = true};
}

Workload DescriptionWorkload() {
  return {.kind = WorkloadKind::kDescription,
          .setting = "describe",
          .is_selected = DescribesOnly,
          .has_model = false,
          .is_exact_analysis = true};
}

Workload TrainingWorkload() {
  return {.kind = WorkloadKind::kTraining,
          .is_selected = [](const v1::RunConfig&) { return true; }};
}

absl::Span<const Workload> AllWorkloads() {
#define PARLEY_ROW(name) name##Workload(),
  static const Workload kTable[] = {PARLEY_WORKLOADS(PARLEY_ROW)};
#undef PARLEY_ROW
  return kTable;
}

const Workload& WorkloadOf(const v1::RunConfig& config) {
  const absl::Span<const Workload> all = AllWorkloads();
  return *std::ranges::find_if(
      all, [&config](const Workload& one) { return one.is_selected(config); });
}

bool Describes(const v1::RunConfig& config) { return config.has_describe(); }

bool DescribesOnly(const v1::RunConfig& config) {
  return Describes(config) && !config.has_model();
}

}  // namespace parley
