// Download and Upload over a direct connection (common/rpc/DIRECT.md), on the
// coordinator's side.
#ifndef PARLEY_SERVER_RPC_DIRECT_SERVICE_H_
#define PARLEY_SERVER_RPC_DIRECT_SERVICE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "common/base/mutex.h"
#include "common/rpc/direct/direct_connection.h"
#include "server/rpc/caller.h"
#include "server/run/coordinator.h"

namespace parley {

// Serves the transfers of one session's caller, one after another.
class DirectService final : public DirectConnection {
 public:
  DirectService(IoThread* thread, LiveCalls* calls, Coordinator* coordinator,
                Access* access, Caller caller)
      : DirectConnection(thread, calls),
        coordinator_(coordinator),
        gate_(access, std::move(caller)) {}

 private:
  enum class State { kIdle, kDownload, kUpload, kUploadRefused };
  // The coordinator's answer. Exactly one member is set.
  struct Answer {
    absl::Status refusal = {};
    std::unique_ptr<ChunkSource> source = {};
    std::unique_ptr<ChunkSink> sink = {};
  };

  std::optional<OutgoingFrame> NextFrame() override;
  Wants wants() const override;
  void LendBuffer(size_t size, FillBuffer fill) override {
    if (sink_ != nullptr) sink_->LendBuffer(size, fill);
  }
  absl::Status OnFrame(IncomingFrame frame) override;
  void OnClosed(const absl::Status& why) override;

  absl::Status OnRequest(const IncomingFrame& frame);
  // Starts the transfer. Returns an error to refuse it.
  absl::Status AskCoordinator(absl::string_view request);
  void OnAnswer(Answer answer);  // on any thread
  void TakeAnswer();
  void BreakOff(uint64_t transfer, const absl::Status& why);  // any thread
  void End(const absl::Status& status);

  Coordinator* const coordinator_;
  const TransferGate gate_;

  State state_ = State::kIdle;
  uint64_t transfer_ = 0;  // incremented when a transfer ends
  std::unique_ptr<ChunkSource> source_;
  std::unique_ptr<ChunkSink> sink_;
  std::optional<absl::Status> end_;  // to be sent

  // An answer waits here and not in a closure, so that no source or sink is
  // left once the connection is closed.
  Mutex mu_;
  Answer answer_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_SERVER_RPC_DIRECT_SERVICE_H_
