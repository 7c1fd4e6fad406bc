#include "common/config/workloads/workload.h"
#include "common/wire/protocol.h"
#include "server/algorithms/programs.h"
#include "server/algorithms/secure/secure_program.h"
#include "server/algorithms/sum_program.h"
#include "server/algorithms/training.h"
#include "server/algorithms/workloads/protocols.h"

namespace parley {
namespace {

std::unique_ptr<RoundProgram> MakeNamedProgram(RoundContext* context) {
  const v1::RunConfig& config = context->options.config;
  if (config.evaluation().only()) {
    if (context->options.script.empty()) return MakeEvaluationProgram(context);
    return std::make_unique<TrainingProgram>(context);
  }
  switch (WorkloadOf(config).kind) {
    case WorkloadKind::kMessages:
      return MakeMessagesProgram(context);
    case WorkloadKind::kTrees:
      return MakeSumProgram(context, MakeTreesProtocol);
    case WorkloadKind::kFit:
      return MakeSumProgram(context, MakeFitProtocol);
    case WorkloadKind::kDescription:  // It ends before the first round.
    case WorkloadKind::kTraining:
      break;
  }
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
