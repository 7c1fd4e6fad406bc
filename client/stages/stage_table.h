// The table of a client's stages. See TaskStage for the rules that they keep.
#ifndef PARLEY_CLIENT_STAGES_STAGE_TABLE_H_
#define PARLEY_CLIENT_STAGES_STAGE_TABLE_H_

#include <memory>

#include "client/privacy/run_privacy.h"
#include "client/tasks/task_stage.h"
#include "parley/v1/run.pb.h"

namespace parley {

struct StageSetup {
  const v1::RunConfig& config;   // A client does not validate it.
  const PrivacyStages& privacy;  // Those that `config` asks for, configured.
  Workbench& bench;
};

// Each returns null if the run does not use its stage.
std::shared_ptr<TaskStage> MakeHandlerStage(const StageSetup& setup);
std::shared_ptr<TaskStage> MakeOverlapStage(const StageSetup& setup);
std::shared_ptr<TaskStage> MakeDuplicateStage(const StageSetup& setup);
std::shared_ptr<TaskStage> MakeNormStage(const StageSetup& setup);
std::shared_ptr<TaskStage> MakeNoiseStage(const StageSetup& setup);
std::shared_ptr<TaskStage> MakeCompressionStage(const StageSetup& setup);
std::shared_ptr<TaskStage> MakeRepeatStage(const StageSetup& setup);
std::shared_ptr<TaskStage> MakeMaskingStage(const StageSetup& setup);

// The order in which a result passes through the stages.
inline constexpr decltype(&MakeHandlerStage) kStageTable[] = {
    MakeHandlerStage,
    // It follows the handler directly, because it trains ahead with that alone.
    MakeOverlapStage,
    MakeDuplicateStage,
    MakeNormStage,
    // Only the stages before it see exact results. If it protects rows, it
    // trains by itself and does not run them.
    MakeNoiseStage,
    MakeCompressionStage,
    // It follows compression, so that a repeat leaves the residual alone.
    MakeRepeatStage,
    // It is last, because masks cancel only if the numbers arrive unchanged.
    MakeMaskingStage,
};

// Sets `setup.bench.stages` to the stages that the run uses.
void SetUpStages(const StageSetup& setup);

}  // namespace parley

#endif  // PARLEY_CLIENT_STAGES_STAGE_TABLE_H_
