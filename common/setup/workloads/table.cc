#include <array>

#include "common/config/workload.h"
#include "common/setup/hooks.h"
#include "modules/statistics/fit/fit_design.h"

namespace parley {
namespace {

SumTraffic FitTraffic(const v1::RunConfig& config, int64_t model_bytes) {
  return {.bytes_down = model_bytes,
          .bytes_up = DerivativesBytes(FitShapeOf(config))};
}

}  // namespace

WorkloadModel FitModel() { return {.traffic = FitTraffic}; }
WorkloadModel MessagesModel() { return {}; }
WorkloadModel DescriptionModel() { return {}; }
WorkloadModel ValidationModel() { return {}; }
WorkloadModel TrainingModel() { return {}; }

WorkloadModel WorkloadModelOf(const v1::RunConfig& config) {
#define PARLEY_ROW(name) name##Model,
  static constexpr std::array kRows = {PARLEY_WORKLOADS(PARLEY_ROW)};
#undef PARLEY_ROW
  return kRows[WorkloadOf(config).index()]();
}

}  // namespace parley
