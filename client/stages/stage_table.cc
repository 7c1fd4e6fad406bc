#include "client/stages/stage_table.h"

#include <utility>

#include "client/tasks/failure_marks.h"
#include "common/base/log.h"

namespace parley {
namespace {

class HandlerStage final : public TaskStage {
 public:
  absl::StatusOr<TaskOutput> Run(TaskInput& input, Earlier) override {
    if (input.handler.run == nullptr) {
      return InvalidRequest("the coordinator's request has nothing to compute");
    }
    return input.handler.run(input);
  }
};

}  // namespace

std::shared_ptr<TaskStage> MakeHandlerStage(const StageSetup&) {
  return std::make_shared<HandlerStage>();
}

std::shared_ptr<TaskStage> MakeNoiseStage(const StageSetup& setup) {
  PARLEY_CHECK(setup.privacy.dp || !setup.config.privacy().has_dp());
  return setup.privacy.dp;
}

void SetUpStages(const StageSetup& setup) {
  setup.bench.stages.clear();
  for (const auto make : kStageTable) {
    if (auto stage = make(setup))
      setup.bench.stages.push_back(std::move(stage));
  }
}

}  // namespace parley
