// The way to other peers over gRPC.
#ifndef PARLEY_CLIENT_RPC_PEER_TRANSPORT_H_
#define PARLEY_CLIENT_RPC_PEER_TRANSPORT_H_

#include <grpcpp/channel.h>

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "client/gossip/peer_link.h"
#include "common/base/mutex.h"
#include "common/rpc/channel.h"
#include "common/rpc/live_calls.h"

namespace parley {

// Each link makes a connection of its own. What hinders dialling, such as a
// missing certificate, is told by OnClosed like a refused connection:
// FailedPrecondition or InvalidArgument, which trying again does not mend.
// The destructor waits until what hangs up has done so. Thread-safe.
class GrpcPeerTransport final : public PeerTransport {
 public:
  // gRPC's threads end with the last channel, which so must not be destroyed
  // by one of them: those of streams that are over wait here for somebody else
  // to do it.
  class ChannelsOver {
   public:
    void Add(std::shared_ptr<grpc::Channel> channel);
    void Clear();

   private:
    Mutex mu_;
    std::vector<std::shared_ptr<grpc::Channel>> channels_ GUARDED_BY(mu_);
  };

  // A link may have ended because of its direct connection. The next ones to
  // that peer go without for a while, so that a run advances whatever happens
  // to these.
  class DirectPauses {
   public:
    void Begin(const std::string& address);
    absl::Time EndFor(const std::string& address);

   private:
    Mutex mu_;
    std::map<std::string, absl::Time> ends_ GUARDED_BY(mu_);
  };

  explicit GrpcPeerTransport(DialOptions options)
      : options_(std::move(options)) {
    options_.max_message_bytes = kMaxMessageBytes;
  }

  std::unique_ptr<PeerLink> Dial(const std::string& address,
                                 PeerLinkListener* listener) override {
    return Dial(address, listener, options_.connect_timeout_ms);
  }
  std::unique_ptr<PeerLink> Dial(const std::string& address,
                                 PeerLinkListener* listener,
                                 int connect_timeout_ms);

 private:
  DialOptions options_;  // constant after construction
  ChannelsOver over_;    // goes after the streams
  DirectPauses pauses_;
  LiveCalls calls_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_RPC_PEER_TRANSPORT_H_
