// States the size of an update, so that the coordinator can recognize an
// outlier before it has added that update to the others.
#include <vector>

#include "client/stages/stage_table.h"
#include "common/base/status_macros.h"
#include "common/features/fragments.h"
#include "common/features/pooled_answer.h"
#include "common/model/range_norm.h"

namespace parley {
namespace {

class NormStage final : public TaskStage {
 public:
  explicit NormStage(const StageSetup& setup)
      : layout_(SumLayoutOf(setup.config, setup.bench.spec)),
        fragments_(FragmentsOf(setup.config, setup.bench.spec)) {}

  absl::StatusOr<TaskOutput> Run(TaskInput& input, Earlier earlier) override {
    PARLEY_ASSIGN_OR_RETURN(TaskOutput output, earlier());
    const int64_t round = input.task.task().round();
    if (input.task.kind() != v1::TRAIN || output.payloads.empty() ||
        round < 1) {
      return output;
    }
    const ParameterVector& update = output.payloads[0].values;
    const SumLayout layout = ForRound(fragments_, round).Restrict(layout_);
    if (update.elements() < layout.elements) return output;
    output.answer.set_norm(NormIn(update, RangesOf(layout, /*learned=*/true)));
    if (!input.payloads.empty() &&
        input.payloads[0].elements() >= layout_.elements) {
      output.answer.set_model_norm(
          NormIn(input.payloads[0], RangesOf(layout_, /*learned=*/true)));
    }
    return output;
  }

 private:
  const SumLayout layout_;
  const std::vector<Fragment> fragments_;
};

}  // namespace

std::shared_ptr<TaskStage> MakeNormStage(const StageSetup& setup) {
  // A client does not validate the run, and privacy.dp forbids exact figures. A
  // secure sum never sends them as they are.
  if (!setup.config.aggregation().leave_out_outliers() ||
      setup.config.privacy().has_dp()) {
    return nullptr;
  }
  return std::make_shared<NormStage>(setup);
}

}  // namespace parley
