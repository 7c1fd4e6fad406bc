#include "server/algorithms/programs.h"

#include <array>

#include "common/config/workload.h"
#include "common/wire/protocol.h"
#include "server/algorithms/hooks.h"
#include "server/algorithms/secure/secure_program.h"
#include "server/algorithms/training.h"

namespace parley {
namespace {

std::unique_ptr<RoundProgram> MakeNamedProgram(RoundContext* context) {
  const v1::RunConfig& config = context->options.config;
  if (config.evaluation().only()) {
    if (context->options.script.empty()) return MakeEvaluationProgram(context);
    return std::make_unique<TrainingProgram>(context);
  }
#define PARLEY_ROW(name) Make##name##Program,
  static constexpr std::array kRows = {PARLEY_WORKLOADS(PARLEY_ROW)};
#undef PARLEY_ROW
  return kRows[WorkloadOf(config).index()](context);
}

}  // namespace

std::unique_ptr<RoundProgram> MakeTrainingProgram(RoundContext* context) {
  const v1::Aggregation& aggregation = context->options.config.aggregation();
  if (aggregation.has_scaffold()) return MakeScaffoldProgram(context);
  if (aggregation.has_fed_buff()) return MakeFedBuffProgram(context);
  return std::make_unique<TrainingProgram>(context);
}

// These runs end before their first round.
std::unique_ptr<RoundProgram> MakeValidationProgram(RoundContext* context) {
  return MakeTrainingProgram(context);
}

std::unique_ptr<RoundProgram> MakeDescriptionProgram(RoundContext* context) {
  return MakeTrainingProgram(context);
}

std::unique_ptr<RoundProgram> MakeProgram(RoundContext* context) {
  context->requirements = RequirementsOf(context->options.config);
  return WithSecureSums(MakeNamedProgram(context), context);
}

std::vector<std::string> StateTensorsOf(const v1::RunConfig& config) {
  if (config.aggregation().has_scaffold()) return {kControlPayload};
  return {};
}

}  // namespace parley
