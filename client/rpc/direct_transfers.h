// Download and Upload over a direct connection (common/rpc/DIRECT.md), on the
// client's side.
#ifndef PARLEY_CLIENT_RPC_DIRECT_TRANSFERS_H_
#define PARLEY_CLIENT_RPC_DIRECT_TRANSFERS_H_

#include <memory>
#include <optional>
#include <string>

#include "absl/functional/any_invocable.h"
#include "client/session/coordinator_transport.h"
#include "common/base/mutex.h"
#include "common/rpc/direct/direct_ticket.h"
#include "common/rpc/live_calls.h"

namespace parley {

// A session with fewer tasks, such as a device's, keeps its messages on gRPC.
inline constexpr int kTasksBeforeDirect = 8;

struct TransferOrder {
  std::string request;            // a DownloadRequest or a TransferHeader
  ChunkSink* sink = nullptr;      // of a download
  ChunkSource* source = nullptr;  // of an upload
  CoordinatorTransport::Done done;
  // Starts the same transfer as a gRPC call.
  absl::AnyInvocable<std::unique_ptr<Transfer>(CoordinatorTransport::Done)>
      by_grpc;
};

// Runs a session's transfers over a direct connection if possible, and
// otherwise over gRPC. Thread-safe.
class DirectTransfers {
 public:
  // Its connections are counted in `calls`.
  explicit DirectTransfers(LiveCalls* calls) : calls_(calls) {}

  // Call Open when the session receives a ticket, and Close when it ends.
  void Open(DirectTicket ticket);
  void Close();

  // Behaves like CoordinatorTransport's Download and Upload.
  std::unique_ptr<Transfer> Begin(TransferOrder order);

 private:
  class Connection;
  class Job;

  // Returns the connection for the next transfer, or null to use gRPC.
  std::shared_ptr<Connection> Choose();

  LiveCalls* const calls_;
  Mutex mu_;
  std::optional<DirectTicket> ticket_ GUARDED_BY(mu_);
  std::shared_ptr<Connection> connection_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_CLIENT_RPC_DIRECT_TRANSFERS_H_
