// Repeats the latest two updates of a run with `loop`, which a site cannot
// compute again. A repeated secure sum asks for the last one. A coordinator
// that crashed while writing a checkpoint may ask for both.
#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "client/stages/stage_table.h"
#include "client/tasks/loop_model.h"
#include "common/base/executor.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/wire/failure.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

constexpr char kUpdateState[] = "update";

class RepeatStage final : public TaskStage {
 public:
  explicit RepeatStage(std::shared_ptr<const LoopModel> loop)
      : loop_(std::move(loop)), files_(loop_->folder()) {}
  ~RepeatStage() override {
    writer_.reset();
    files_.KeepOnly({});
  }

  absl::StatusOr<TaskOutput> Run(TaskInput& input, Earlier earlier) override {
    if (input.task.kind() != v1::TRAIN) return earlier();
    const Work work(input.task.task().round(), loop_->hash());
    if (work != latest_.work) {
      writer_.reset();  // Waits until the loop may overwrite its update.
      if (work == previous_.work) {
        ParameterVector update =
            input.spares.Take(loop_->update()->dtype(), previous_.elements);
        if (previous_.coded ||
            files_.Read(kUpdateState, count_ - 1, update).ok()) {
          return OutputOf(previous_, std::move(update));
        }
      }
      PARLEY_RETURN_IF_ERROR(Compute(work, earlier));
    }
    if (!input.masked) return OutputOf(latest_, LatestValues());
    masked_.insert(work);
    // Masks are applied in place.
    ParameterVector copy =
        input.spares.Take(loop_->update()->dtype(), latest_.elements);
    std::copy_n(loop_->update()->data(), copy.bytes(), copy.data());
    return OutputOf(latest_, std::move(copy));
  }

 private:
  using Work = std::pair<int64_t, uint64_t>;  // A round and its model's hash.
  struct Result {
    std::optional<Work> work;
    v1::UpdateReady answer;
    std::shared_ptr<const std::string> coded;
    int64_t elements = 0;  // It is 0 for a coded update.
  };

  static TaskOutput OutputOf(const Result& result, ParameterVector update) {
    TaskOutput output = {.answer = result.answer, .coded = result.coded};
    output.payloads.push_back({kModelPayload, std::move(update)});
    return output;
  }

  ParameterVector LatestValues() const {
    return ParameterVector::Slice(loop_->update(), 0, latest_.elements);
  }

  absl::Status Compute(const Work& work, Earlier earlier) {
    // Two secure sums would reveal the difference of this site's two updates.
    if (masked_.contains(work)) {
      return WithCause(
          absl::FailedPreconditionError(
              "this site's loop has moved on from this round, so it cannot "
              "repeat the secure sum with the same update"),
          v1::Cause::SUM_WITH_OTHER_RESULT);
    }
    absl::StatusOr<TaskOutput> output = earlier();
    if (!output.ok()) {
      if (!absl::IsCancelled(output.status())) latest_.work.reset();
      return output.status();
    }
    previous_ =
        std::exchange(latest_, {work, std::move(output->answer), output->coded,
                                output->payloads[0].values.elements()});
    ++count_;
    if (latest_.coded || loop_->folder().empty()) return absl::OkStatus();
    // The file is written while the update travels.
    writer_.emplace(1).Post([this] {
      files_.KeepOnly({count_ - 1});
      const absl::Status written = files_.Write(
          kUpdateState, count_, LatestValues(), [] { return false; });
      if (!written.ok()) {
        LogWarning("a restarted coordinator may have to repeat training: ",
                   written.message());
      }
    });
    return absl::OkStatus();
  }

  const std::shared_ptr<const LoopModel> loop_;
  VersionedState files_;  // Their versions are values of count_.
  std::set<Work> masked_;
  Result previous_, latest_;
  int64_t count_ = 0;  // Of the computed updates.
  std::optional<ThreadPool> writer_;
};

}  // namespace

std::shared_ptr<TaskStage> MakeRepeatStage(const StageSetup& setup) {
  if (setup.bench.loop == nullptr) return nullptr;
  return std::make_shared<RepeatStage>(setup.bench.loop);
}

}  // namespace parley
