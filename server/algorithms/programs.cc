#include "server/algorithms/programs.h"

#include <utility>

#include "common/base/log.h"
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
  const Workload& workload = WorkloadOf(config);
  if (workload.has_app) return MakeMessagesProgram(context);
  if (const auto make = RowOf(HooksOf<ServerHooks>().programs, workload))
    return make(context);
  PARLEY_CHECK(workload.answers == Workload::Answers::kUpdates);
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

std::unique_ptr<RoundProgram> MakeSurveyProgram(const v1::RunConfig& config,
                                                RoundContext* context) {
  context->requirements = RequirementsOf(config);
  std::vector<std::unique_ptr<Inquiry>> inquiries;
  for (const auto make : HooksOf<ServerHooks>().inquiries) {
    if (auto inquiry = make(config, &context->out))
      inquiries.push_back(std::move(inquiry));
  }
  return MakeInquiryProgram(std::move(inquiries), config, context);
}

}  // namespace parley
