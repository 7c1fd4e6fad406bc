// Runs the command or SQL of a session's data set, once for each run.
#ifndef PARLEY_MODULES_TABLES_CLIENT_RUN_QUERY_H_
#define PARLEY_MODULES_TABLES_CLIENT_RUN_QUERY_H_

#include <memory>
#include <optional>
#include <string>
#include <thread>

#include "absl/status/status.h"
#include "common/base/executor.h"
#include "modules/tables/client/dataset_copy.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// It has its own thread, so that a slow database delays no other run. Use it on
// one sequence, and call only Follow and Cancel while it is running.
class RunQuery {
 public:
  // Claims the copy for an offered run, and gives up that of any other run.
  void Follow(const SessionDriverOptions& options, const v1::Registered& offer);

  // Makes the copy, and then calls `done` on the sequence.
  void Start(Sequence* sequence, Closure done);
  void Cancel() { cancelled_ = true; }  // It may be started again.
  void End(bool keeps_copy);

  bool running() const { return running_; }
  // Whether the copy has been made, or the run needs none.
  bool ready() const { return copy_ == nullptr || made_ == absl::OkStatus(); }
  // Why it could not be made, for the coordinator.
  absl::Status error() const { return made_.value_or(absl::OkStatus()); }

 private:
  std::string dataset_;
  std::unique_ptr<DatasetCopy> copy_;
  std::optional<absl::Status> made_;
  std::thread thread_;
  bool running_ = false;
  std::atomic<bool> cancelled_ = false;
};

// Deletes the copies of runs that ended while the client was down, if a message
// to a session without a run shows that the coordinator has none for it.
void RemoveCopiesIfIdle(const v1::Site& site, const v1::ServerMessage& message);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CLIENT_RUN_QUERY_H_
