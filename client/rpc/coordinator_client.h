// The way to a coordinator over gRPC.
#ifndef PARLEY_CLIENT_RPC_COORDINATOR_CLIENT_H_
#define PARLEY_CLIENT_RPC_COORDINATOR_CLIENT_H_

#include <grpcpp/channel.h>

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "client/rpc/direct_transfers.h"
#include "client/session/coordinator_transport.h"
#include "common/base/mutex.h"
#include "common/rpc/channel.h"

namespace parley {

// Each session makes a connection of its own; transfers use that of the latest
// one, or its direct connection. What hinders dialling, such as a missing
// certificate, is told by OnClosed like a refused connection:
// FailedPrecondition or InvalidArgument, which trying again does not mend.
// Thread-safe.
class CoordinatorClient final : public CoordinatorTransport {
 public:
  // `on_dial` gets the address of each session, and may be null.
  explicit CoordinatorClient(
      DialOptions options,
      std::function<void(const std::string&)> on_dial = nullptr)
      : options_(std::move(options)), on_dial_(std::move(on_dial)) {}

  std::unique_ptr<ClientSession> OpenSession(
      const std::string& address, SessionListener* listener) override;

  // Only once a session's listener has heard a message. The destructor of an
  // upload waits for what a socket still has in hand of the source's numbers:
  // with a peer that is stuck, up to the keepalive timeout.
  std::unique_ptr<Transfer> Download(const v1::DownloadRequest& request,
                                     ChunkSink* sink, Done done) override;
  std::unique_ptr<Transfer> Upload(const v1::TransferHeader& header,
                                   ChunkSource* source, Done done) override;
  // The same.
  absl::Status ReadModelFile(
      const std::string& run, v1::RunFile file, uint64_t offset,
      absl::FunctionRef<absl::Status(absl::string_view bytes)> take) override;

 private:
  // Of a session.
  struct Paths {
    std::shared_ptr<grpc::Channel> channel;
    std::shared_ptr<DirectTransfers> direct;
  };
  Paths latest();

  const DialOptions options_;
  const std::function<void(const std::string&)> on_dial_;
  std::atomic<int> tasks_before_direct_ = kTasksBeforeDirect;
  LiveCalls direct_connections_;
  Mutex mu_;
  Paths latest_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_CLIENT_RPC_COORDINATOR_CLIENT_H_
