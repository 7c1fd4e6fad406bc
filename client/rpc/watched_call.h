// A streaming call to a coordinator that ends if the coordinator's certificates
// expire or are revoked.
#ifndef PARLEY_CLIENT_RPC_WATCHED_CALL_H_
#define PARLEY_CLIENT_RPC_WATCHED_CALL_H_

#include <grpcpp/client_context.h>

#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "common/base/mutex.h"
#include "common/rpc/tls/trust_watch.h"

namespace parley {

// Owns the call's context. OnMessage and Finish come from one thread at a time.
class WatchedCall {
 public:
  explicit WatchedCall(TlsFiles tls) : tls_(std::move(tls)) {}
  ~WatchedCall();

  grpc::ClientContext* context() { return &context_; }

  // Call this for each message that arrives. If it returns false, the call has
  // been cancelled and the message must be dropped.
  bool OnMessage();

  // Returns why the coordinator is no longer trusted, or else `status`.
  absl::Status Finish(absl::Status status);

 private:
  // Shared with the watch, whose callback may outlive the call.
  struct State {
    void Fail(const absl::Status& why);

    Mutex mu;
    grpc::ClientContext* context GUARDED_BY(mu) = nullptr;
    bool cancelling GUARDED_BY(mu) = false;
    CondVar cancelled;
    absl::Status failure GUARDED_BY(mu);
  };

  const TlsFiles tls_;
  grpc::ClientContext context_;
  std::shared_ptr<State> state_;  // null until the first message
  std::unique_ptr<TrustWatch> watch_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_RPC_WATCHED_CALL_H_
