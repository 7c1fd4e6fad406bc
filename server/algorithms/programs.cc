#include "server/algorithms/programs.h"

#include "common/config/run_queries.h"
#include "common/wire/protocol.h"
#include "server/algorithms/secure/secure_program.h"
#include "server/algorithms/training.h"

namespace parley {
namespace {

std::unique_ptr<RoundProgram> MakeNamedProgram(RoundContext* context) {
  const v1::RunConfig& config = context->options.config;
  if (config.has_messages()) return MakeMessagesProgram(context);
  if (config.evaluation().only() && context->options.script.empty()) {
    return MakeEvaluationProgram(context);
  }
  if (FitsExactly(config)) return MakeNewtonProgram(context);
  if (GrowsTrees(config)) return MakeTreesProgram(context);
  if (config.aggregation().has_scaffold()) return MakeScaffoldProgram(context);
  if (config.aggregation().has_fed_buff()) return MakeFedBuffProgram(context);
  return std::make_unique<TrainingProgram>(context);
}

}  // namespace

std::unique_ptr<RoundProgram> MakeProgram(RoundContext* context) {
  context->requirements = RequirementsOf(context->options.config);
  return WithSecureSums(MakeNamedProgram(context), context);
}

std::vector<std::string> StateTensorsOf(const v1::RunConfig& config) {
  if (config.aggregation().has_scaffold()) return {kControlPayload};
  return {};
}

}  // namespace parley
