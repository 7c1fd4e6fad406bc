// States the size of an update, so that the coordinator can recognize an
// outlier before it has added that update to the others.
#include <algorithm>
#include <cmath>
#include <vector>

#include "client/stages/stage_table.h"
#include "common/base/status_macros.h"
#include "common/features/fragments.h"
#include "common/features/pooled_answer.h"
#include "common/kernels/kernels.h"

namespace parley {
namespace {

template <typename T>
double SquaredNorm(const ParameterVector& update, const SumLayout& layout) {
  // Short blocks keep the rounding errors of float32 small.
  constexpr int64_t kBlock = 4096;
  const T* const values = update.As<T>().data();
  double sum = 0;
  for (const SumLayout::Range& range : layout.ranges) {
    // Running statistics and counters may rightly differ between the sites.
    if (range.group != 0) continue;
    for (int64_t at = range.begin; at < range.end; at += kBlock) {
      sum += KernelsFor<T>().dot(std::min(kBlock, range.end - at), values + at,
                                 values + at);
    }
  }
  return sum;
}

double Norm(const ParameterVector& values, const SumLayout& layout) {
  return std::sqrt(values.dtype() == DType::kFloat32
                       ? SquaredNorm<float>(values, layout)
                       : SquaredNorm<double>(values, layout));
}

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
    output.answer.set_norm(Norm(update, layout));
    if (!input.payloads.empty() &&
        input.payloads[0].elements() >= layout_.elements) {
      output.answer.set_model_norm(Norm(input.payloads[0], layout_));
    }
    return output;
  }

 private:
  const SumLayout layout_;
  const std::vector<Fragment> fragments_;
};

}  // namespace

std::shared_ptr<TaskStage> MakeNormStage(const StageSetup& setup) {
  // A client does not validate the run, and `privacy` forbids exact figures.
  if (!setup.config.aggregation().leave_out_outliers() ||
      setup.config.has_privacy()) {
    return nullptr;
  }
  return std::make_shared<NormStage>(setup);
}

}  // namespace parley
