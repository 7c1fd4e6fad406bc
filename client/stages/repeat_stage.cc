// Repeats the latest update of a run with `loop`, which a site cannot compute
// again. A resumed coordinator and a repeated secure sum ask for it.
#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "client/stages/stage_table.h"
#include "client/tasks/loop_model.h"
#include "common/wire/failure.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

class RepeatStage final : public TaskStage {
 public:
  absl::StatusOr<TaskOutput> Run(TaskInput& input, Earlier earlier) override {
    if (input.task.kind() != v1::TRAIN) return earlier();
    const LoopModel& loop = *input.bench.loop;
    const Work work(input.task.task().round(), loop.hash());
    if (work_ != work) {
      // Two secure sums would reveal the difference of this site's two updates.
      if (masked_.contains(work)) {
        return WithCause(
            absl::FailedPreconditionError(
                "this site's loop has moved on from this round, so it cannot "
                "repeat the secure sum with the same update"),
            v1::Cause::SUM_WITH_OTHER_RESULT);
      }
      absl::StatusOr<TaskOutput> computed = earlier();
      if (!absl::IsCancelled(computed.status())) work_.reset();
      if (!computed.ok()) return computed;
      work_ = work;
      latest_ = *std::move(computed);
    }
    const ParameterVector& kept = latest_.payloads[0].values;
    auto update = ParameterVector::Slice(loop.update(), 0, kept.elements());
    if (input.masked) {
      masked_.insert(work);
      // Masks are applied in place.
      update = input.spares.Take(kept.dtype(), kept.elements());
      std::copy_n(kept.data(), kept.bytes(), update.data());
    }
    TaskOutput output = {.answer = latest_.answer, .coded = latest_.coded};
    output.payloads.push_back({kModelPayload, std::move(update)});
    return output;
  }

 private:
  using Work = std::pair<int64_t, uint64_t>;  // A round and its model's hash.

  std::set<Work> masked_;
  std::optional<Work> work_;  // Of latest_.
  TaskOutput latest_;
};

}  // namespace

std::shared_ptr<TaskStage> MakeRepeatStage(const StageSetup& setup) {
  if (setup.bench.loop == nullptr) return nullptr;
  return std::make_shared<RepeatStage>();
}

}  // namespace parley
