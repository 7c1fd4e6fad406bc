#include "client/session/task_job.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "client/tasks/failure_marks.h"
#include "client/tasks/loop_model.h"
#include "client/tasks/task_stage.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"

namespace parley {

TaskJob::TaskJob(uint64_t number, v1::Task task,
                 std::shared_ptr<SpareVectors> spares)
    : number_(number), spares_(std::move(spares)), task_(std::move(task)) {
  chunks_.Swap(task_.mutable_chunks());
}

TaskJob::~TaskJob() {
  for (NamedPayload& sent : output_.payloads)
    spares_->Keep(std::move(sent.values));
}

absl::StatusOr<ChunkSink*> TaskJob::Sink(const ParameterSpec& spec,
                                         LoopModel* loop) {
  if (loop == nullptr) {
    PARLEY_ASSIGN_OR_RETURN(handler_, FindTaskHandler(task_));
  } else if ((task_.kind() == v1::TRAIN || task_.kind() == v1::CATCH_UP) &&
             !task_.payloads().empty() && task_.question().empty()) {
    handler_ = {TaskHandler::Result::kUpdate, HandleLoop};
  } else {
    return InvalidRequest(
        "the coordinator requests work that a run with `loop` does not have");
  }
  return download_.Sink(spec, loop);
}

absl::Status TaskJob::TakeChunks(const ParameterSpec& spec, LoopModel* loop,
                                 bool trains_on_copy) {
  if (chunks_.empty() && !download_.IsEmpty()) {
    return absl::NotFoundError("the task carries no inline data");
  }
  InlineChunks chunks;
  chunks.Swap(&chunks_);
  PARLEY_ASSIGN_OR_RETURN(ChunkSink* const sink, Sink(spec, loop));
  if (trains_on_copy && chunks.size() == 1 &&
      handler_.result == TaskHandler::Result::kUpdate) {
    PARLEY_ASSIGN_OR_RETURN(const bool adopted,
                            download_.MaybeAdopt(chunks[0]));
    if (adopted) return absl::OkStatus();
  }
  return WriteAll(chunks, *sink);
}

void TaskJob::DetachTally(v1::UpdateReady& result) {
  tally_.reset(result.release_tally());
  if (tally_ == nullptr) return;
  for (v1::Tally::Entry& entry : *tally_->mutable_entries()) {
    entry.set_name(ToUtf8(entry.name()));
  }
}

Attachments TaskJob::TakeAttachments(const v1::UpdateReady& announcement,
                                     bool with_chunks) {
  Attachments attached = {.tally = tally_.get(), .owner = tally_};
  const uint64_t bytes = BytesOf(announcement.payloads());
  if (!with_chunks || !task_.update_inline() || bytes == 0 ||
      bytes > uint64_t{kInlineBytes} || std::exchange(gave_chunks_, true)) {
    return attached;
  }
  const auto source = Source(0);
  PARLEY_CHECK(source.ok());
  // A loop's next task overwrites its slice, perhaps before this one is sent.
  const bool borrowed = std::ranges::any_of(
      output_.payloads, &ParameterVector::is_slice, &NamedPayload::values);
  while (std::optional<ChunkView> chunk = (*source)->Next()) {
    if (borrowed || !chunk->stable) {
      chunk->data = copied_chunks_.emplace_front(chunk->data);
    }
    attached.chunks.push_back(*chunk);
  }
  attached.owner = shared_from_this();
  return attached;
}

absl::StatusOr<TaskOutput> TaskJob::Compute(Workbench& bench) {
  if (task_.kind() == v1::CATCH_UP) {
    TaskOutput empty;
    empty.answer.set_weight(1);
    return empty;
  }
  discreet_ = HasPrivateStage(bench.stages);
  TaskInput input{task_,    download_.payloads(), ForTrainer(), bench, *spares_,
                  handler_, download_.message()};
  if (task_.kind() == v1::TRAIN) input.DropOldStates();
  absl::StatusOr<TaskOutput> output = RunStages(bench.stages, input);
  local_steps_ = input.local_steps;
  return output;
}

absl::StatusOr<v1::UpdateReady> TaskJob::Work(Workbench& bench) {
  // The next download may build on this one, even if the task is cancelled.
  PARLEY_RETURN_IF_ERROR(download_.Finish(bench));
  if (cancelled_) return absl::CancelledError("the task was cancelled");
  absl::StatusOr<TaskOutput> output = Compute(bench);
  download_.Release();
  fraction_ = -1;
  if (!output.ok()) return output.status();
  output_ = *std::move(output);
  DescribePayloads(
      bench.loop ? ForRound(bench.loop->fragments(), task_.task().round()).spec
                 : bench.spec,
      task_.update_encoding(), output_);
  if (!output_.answer.payloads().empty()) {
    update_elements_ =
        static_cast<int64_t>(output_.answer.payloads(0).elements());
  }
  return std::move(output_.answer);
}

std::optional<double> TaskJob::Fraction() const {
  const double fraction = fraction_.load(std::memory_order_relaxed);
  // A trainer of one's own may overshoot.
  if (!(fraction >= 0)) return std::nullopt;
  // The exact fraction would reveal the number of steps, and so that of rows.
  return std::min(discreet_ ? std::floor(4 * fraction) / 4 : fraction, 1.0);
}

TrainTask TaskJob::ForTrainer() {
  TrainTask task;
  task.round = task_.task().round();
  task.client = task_.task().client();
  task.values.insert(task_.values().begin(), task_.values().end());
  task.cancelled = &cancelled_;
  task.fraction = &fraction_;
  return task;
}

absl::StatusOr<std::unique_ptr<ChunkSource>> TaskJob::Source(
    uint64_t offset) const {
  return UploadSource(output_, task_.update_encoding(), update_elements_,
                      offset);
}

}  // namespace parley
