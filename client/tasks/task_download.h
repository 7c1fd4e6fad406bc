// Receives the payloads of one task, whether they are plain or compressed.
#ifndef PARLEY_CLIENT_TASKS_TASK_DOWNLOAD_H_
#define PARLEY_CLIENT_TASKS_TASK_DOWNLOAD_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "client/tasks/task_handler.h"
#include "common/wire/coded_payload.h"
#include "common/wire/parameter_sink.h"

namespace parley {

// Fill the Sink, call Finish once, and then use the payloads. It borrows the
// task and the spare vectors. Thread-compatible.
class TaskDownload {
 public:
  TaskDownload(const v1::Task* task, SpareVectors* spares)
      : task_(*task), spares_(*spares) {}
  ~TaskDownload() { Release(); }

  // Returns whether the task refers to the model that the client already holds,
  // so that there are no bytes to download.
  bool IsEmpty() const;

  // Returns the same sink on every call, so that a download can resume. Returns
  // InvalidArgument if a payload does not fit the run's `spec`. If there is a
  // `loop`, the sink writes into its model.
  absl::StatusOr<ChunkSink*> Sink(const ParameterSpec& spec,
                                  LoopModel* loop = nullptr);
  // If the chunk is the whole model in its dtype, takes its memory, checks it
  // as the sink does, and returns true. Call Sink first.
  absl::StatusOr<bool> MaybeAdopt(v1::Chunk& chunk);
  uint64_t received() const;  // In bytes.

  // Brings the bench's held model up to date, and decodes a compressed model.
  // Returns the errors of HeldModel::Advance.
  absl::Status Finish(Workbench& bench);

  std::vector<ParameterVector>& payloads() { return payloads_; }
  // Returns the body of a MESSAGE task, and nothing for other tasks.
  absl::string_view message() const;
  // Returns the payloads' memory to the spare vectors.
  void Release();

 private:
  bool IsCoded() const;

  const v1::Task& task_;
  SpareVectors& spares_;
  int64_t elements_ = 0;
  std::vector<ParameterVector> payloads_;
  std::optional<ParameterSink> sink_;
  std::optional<CodedSink> chain_;  // In place of sink_, for a coded model.
};

}  // namespace parley

#endif  // PARLEY_CLIENT_TASKS_TASK_DOWNLOAD_H_
