// Streams a file of a run to a caller.
#ifndef PARLEY_SERVER_RPC_FILE_REACTOR_H_
#define PARLEY_SERVER_RPC_FILE_REACTOR_H_

#include <grpcpp/grpcpp.h>

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/base/clock.h"
#include "common/base/executor.h"
#include "common/base/mutex.h"
#include "common/rpc/call_end.h"
#include "common/rpc/live_calls.h"
#include "parley/v1/admin.pb.h"
#include "server/access/access.h"
#include "server/host/final_model_gate.h"
#include "server/host/run_file_reader.h"

namespace parley {

// State shared by all file transfers. Disk reads have their own thread, so that
// they never block a thread that rounds need.
struct FileSending {
  static constexpr int kMost = 32;  // concurrent; each buffers two pieces

  const absl::Duration patience;  // timeout for a caller that does not read
  std::atomic<int> files = 0;
  FinalModelGate final_models;  // Used on `disk`.
  ThreadPool disk{1};
  const std::unique_ptr<Clock> clock = MakeRealClock();
};

// Reads the next piece once the previous one is written. Lives until OnDone or
// until a concurrent Expel returns, whichever is later.
class FileReactor final : public grpc::ServerWriteReactor<v1::FileBytes>,
                          public OpenCall {
 public:
  using Gate = std::function<absl::Status(const std::string& folder)>;
  // Returns the reactor to give to gRPC. If `folder` is an error, the call ends
  // with that error. So it does if `gate`, which may be null, returns one on
  // the disk's thread.
  static std::shared_ptr<FileReactor> Open(grpc::CallbackServerContext* context,
                                           Caller caller, Action action,
                                           FileSending* sending,
                                           LiveCalls* calls,
                                           absl::StatusOr<std::string> folder,
                                           const v1::ReadFileRequest& request,
                                           Gate gate);

  void OnWriteDone(bool ok) override;
  void OnDone() override {
    const std::shared_ptr<FileReactor> self = std::move(self_);
  }
  // Takes effect before the next piece is sent.
  void Expel(const absl::Status& why) override {
    MutexLock lock(mu_);
    expelled_ = why;
  }

  FileReactor(grpc::CallbackServerContext* context, Caller caller,
              Action action, FileSending* sending, LiveCalls* calls)
      : OpenCall(std::move(caller), action),
        end_(context),
        sending_(sending),
        live_(calls) {}
  ~FileReactor() override { --sending_->files; }

 private:
  void Begin(absl::StatusOr<std::string> folder,
             const v1::ReadFileRequest& request, Gate gate);
  void SendNext();  // on the disk's thread
  void End(const absl::Status& status);

  CallEnd end_;
  FileSending* const sending_;
  std::unique_ptr<RunFileReader> file_;
  v1::FileBytes out_;  // being written
  TimerId timer_ = 0;  // timeout of the current write
  Mutex mu_;
  absl::Status expelled_ GUARDED_BY(mu_);
  std::shared_ptr<FileReactor> self_;  // until OnDone
  LiveCalls::Ref live_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RPC_FILE_REACTOR_H_
