#include "common/config/workloads/workload.h"
#include "common/setup/workloads/workload_model.h"
#include "common/statistics/fit_design.h"

namespace parley {
namespace {

SumTraffic FitTraffic(const v1::RunConfig& config, int64_t model_bytes) {
  return {.bytes_down = model_bytes,
          .bytes_up = DerivativesBytes(FitShapeOf(config))};
}

}  // namespace

WorkloadModel WorkloadModelOf(const v1::RunConfig& config) {
  switch (WorkloadOf(config).kind) {
    case WorkloadKind::kTrees:
      return TreesModel();
    case WorkloadKind::kFit:
      return {.traffic = FitTraffic};
    case WorkloadKind::kMessages:
    case WorkloadKind::kDescription:
    case WorkloadKind::kTraining:
      break;
  }
  return {};
}

}  // namespace parley
