// One task's numbers on a client: the model as it came, and the update that was
// made of it.
#ifndef PARLEY_CLIENT_SESSION_TASK_JOB_H_
#define PARLEY_CLIENT_SESSION_TASK_JOB_H_

#include <atomic>
#include <cstdint>
#include <forward_list>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/tasks/task_download.h"
#include "client/tasks/task_handler.h"
#include "common/model/parameters.h"
#include "common/wire/chunk.h"
#include "common/wire/inline_chunks.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Download (Sink), then Work once, then Upload (Source) as often as needed. One
// of these at a time, from any thread; but Cancel at any time. A message
// with its attachments may keep the job alive, and destroy it on any thread.
class TaskJob : public std::enable_shared_from_this<TaskJob> {
 public:
  TaskJob(uint64_t number, v1::Task task, std::shared_ptr<SpareVectors> spares);
  ~TaskJob();

  uint64_t number() const { return number_; }
  const v1::Task& task() const { return task_; }

  // Takes in the task's payloads; the same one again when a download is gone
  // on with. `spec` is the run's. InvalidArgument: payloads that it does not
  // know or that do not fit the spec. `loop` is the Workbench's.
  absl::StatusOr<ChunkSink*> Sink(const ParameterSpec& spec,
                                  LoopModel* loop = nullptr);
  // Returns the offset at which a download continues. Call Sink first.
  uint64_t received() const { return download_.received(); }

  // Takes in the chunks that came with the task, once. NotFound: a download
  // is needed; else errors as Sink's and the sink's own. If training gives the
  // trainer only a copy of the model, the model may stay in its message, where
  // it is less aligned than a trainer may expect.
  absl::Status TakeChunks(const ParameterSpec& spec, LoopModel* loop = nullptr,
                          bool trains_on_copy = false);

  // Runs the bench's stages, and passes on their errors. The result lacks the
  // fields that are not known here: task, base_version, contributors and
  // seconds. Returns Cancelled if the job was cancelled.
  absl::StatusOr<v1::UpdateReady> Work(Workbench& bench);

  // The result's payloads, from byte `offset` on; lives at most as long as the
  // job. InvalidArgument as PayloadSource::Create.
  absl::StatusOr<std::unique_ptr<ChunkSource>> Source(uint64_t offset) const;

  // Moves the tally of Work's result into the attachments.
  void DetachTally(v1::UpdateReady& result);
  // Returns what to send with the result's announcement. That includes its
  // chunks at most once, and only if they are few and the task allows it. If
  // the link breaks, an upload can then resume. The job must be in a
  // shared_ptr.
  Attachments TakeAttachments(const v1::UpdateReady& announcement,
                              bool with_chunks);

  // The local steps that Work took, even if its result does not state them.
  int64_t local_steps() const { return local_steps_; }

  void Cancel() { cancelled_ = true; }

  // How much of the work is done, 0..1, while the trainer is at it and says so.
  // From any thread.
  std::optional<double> Fraction() const;

 private:
  absl::StatusOr<TaskOutput> Compute(Workbench& bench);
  TrainTask ForTrainer();

  const uint64_t number_;
  const std::shared_ptr<SpareVectors> spares_;
  v1::Task task_;  // but for its chunks
  InlineChunks chunks_;
  std::forward_list<std::string> copied_chunks_;  // Of the result.
  std::shared_ptr<v1::Tally> tally_;
  bool gave_chunks_ = false;
  std::atomic<bool> cancelled_ = false;
  std::atomic<double> fraction_ = -1;   // below 0: not known
  std::atomic<bool> discreet_ = false;  // The run has a private stage.
  int64_t local_steps_ = 0;
  int64_t update_elements_ = 0;  // In each payload of the result.

  TaskHandler handler_;  // Set by Sink.
  TaskDownload download_{&task_, spares_.get()};
  TaskOutput output_;  // Set by Work, which returns its answer.
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_TASK_JOB_H_
