// The program's end of the connection to a script, such as the Python package,
// that provides functions for it (FORMAT.md).
#ifndef PARLEY_COMMON_BRIDGE_BRIDGE_H_
#define PARLEY_COMMON_BRIDGE_BRIDGE_H_

#include <sys/types.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <thread>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/base/mutex.h"
#include "common/model/parameters.h"
#include "parley/v1/bridge.pb.h"

namespace parley {

struct BridgeCallOptions {
  // Vectors that the script may access during the call. All must be shared
  // (ParameterVector::Share).
  absl::Span<const ParameterVector* const> memory = {};
  // If this becomes true, the script is asked to end the call early.
  const std::atomic<bool>* cancelled = nullptr;
  // Receives the progress that the script reports.
  std::atomic<double>* fraction = nullptr;
};

// Returns how a script is told of `status`.
v1::BridgeExit BridgeExitOf(const absl::Status& status);

// Thread-safe. If a script that started this program asks for it, ends, or
// breaks the protocol, the bridge stops the program through StopSignals::Raise.
class Bridge {
 public:
  // Takes ownership of `descriptor`. Returns InvalidArgument if it is not a
  // connected Unix stream socket.
  static absl::StatusOr<std::unique_ptr<Bridge>> Create(int64_t descriptor);
  // The same for a script whose end does not stop this program, such as its
  // `child`. A call that is cancelled then returns Cancelled at once, and its
  // answer is discarded.
  static std::unique_ptr<Bridge> ToChild(int socket, pid_t child);
  ~Bridge();

  // Sends a request and waits for the answer, however long that takes.
  // Concurrent calls take turns. Returns FailedPrecondition with the script's
  // text if the call failed there, and Aborted if the script is gone.
  absl::StatusOr<v1::BridgeResult> Call(const v1::BridgeRequest& request,
                                        const BridgeCallOptions& options = {});

  // Sends a request that has no answer. Does nothing if the script is gone.
  void Notify(const v1::BridgeRequest& request,
              absl::Span<const ParameterVector* const> memory = {});
  // Tells the script with which status this program is about to exit.
  void NotifyExit(const absl::Status& status);

 private:
  Bridge(int socket, pid_t script, bool is_child);

  void Send(const v1::BridgeRequest& request,
            absl::Span<const ParameterVector* const> memory);
  // These run on reader_.
  void ReadReplies();
  absl::Status ReadReply();
  absl::Status ReadBytes(char* out, size_t size) const;

  const int socket_;
  const int script_;  // Readable once the script has ended; -1 if unsupported.
  const bool is_child_;

  Mutex call_mu_;  // Held for the whole of a call.
  Mutex send_mu_;
  Mutex mu_;
  CondVar changed_;
  const BridgeCallOptions* call_ GUARDED_BY(mu_) = nullptr;
  std::optional<absl::StatusOr<v1::BridgeResult>> answer_ GUARDED_BY(mu_);
  absl::Status broken_ GUARDED_BY(mu_);
  bool abandoned_ GUARDED_BY(mu_) = false;  // A cancelled call is unanswered.
  bool closing_ GUARDED_BY(mu_) = false;

  std::thread reader_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_BRIDGE_BRIDGE_H_
