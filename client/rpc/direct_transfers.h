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
#include "common/rpc/direct_ticket.h"
#include "common/rpc/live_calls.h"

namespace parley {

struct TransferOrder {
  std::string request;            // a DownloadRequest or a TransferHeader
  ChunkSink* sink = nullptr;      // of a download
  ChunkSource* source = nullptr;  // of an upload
  CoordinatorTransport::Done done;
  // Begins the same transfer as a gRPC call.
  absl::AnyInvocable<std::unique_ptr<Transfer>(CoordinatorTransport::Done)>
      by_grpc;
};

// The transfers of one session: directly where that can be had, else by gRPC.
// Thread-safe.
class DirectTransfers {
 public:
  // Its connections count among `calls`.
  explicit DirectTransfers(LiveCalls* calls) : calls_(calls) {}

  // The session has got a ticket; it has ended.
  void Open(DirectTicket ticket);
  void Close();

  // As CoordinatorTransport's Download and Upload.
  std::unique_ptr<Transfer> Begin(TransferOrder order);

 private:
  class Connection;
  class Job;

  // For the next transfer; null: that goes by gRPC.
  std::shared_ptr<Connection> Choose();

  LiveCalls* const calls_;
  Mutex mu_;
  std::optional<DirectTicket> ticket_ GUARDED_BY(mu_);
  std::shared_ptr<Connection> connection_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_CLIENT_RPC_DIRECT_TRANSFERS_H_
