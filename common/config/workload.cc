#include "common/config/workload.h"

#include <algorithm>
#include <vector>

#include "common/config/hooks.h"

namespace parley {
namespace {

Workload MessagesWorkload() {
  return {.setting = "messages",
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

}  // namespace

absl::Span<const Workload> AllWorkloads() {
  static const auto& all = *[] {
    auto* const table = new std::vector{MessagesWorkload()};
    const auto& added = HooksOf<RunHooks>().workloads;
    table->insert(table->end(), added.rbegin(), added.rend());
    table->push_back(
        {.is_selected = [](const v1::RunConfig&) { return true; }});
    return table;
  }();
  return all;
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
