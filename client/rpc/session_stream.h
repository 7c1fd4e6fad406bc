// One Session stream on the client's side.
#ifndef PARLEY_CLIENT_RPC_SESSION_STREAM_H_
#define PARLEY_CLIENT_RPC_SESSION_STREAM_H_

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/support/client_callback.h>

#include <atomic>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "client/rpc/bandwidth.h"
#include "client/rpc/direct_transfers.h"
#include "client/rpc/failed_dial.h"
#include "client/rpc/watched_call.h"
#include "client/session/coordinator_transport.h"
#include "common/base/mutex.h"
#include "common/rpc/channel.h"
#include "common/rpc/chunk_codec.h"
#include "common/rpc/direct/direct_messages.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// The stream is opened by construction and cancelled by destruction, which
// waits for its end. Messages are written one at a time. Thread-safe.
class SessionStream final
    : public ClientSession,
      private grpc::ClientBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer> {
 public:
  // `address` is that which the channel goes to, for people. `direct` is given
  // the session's ticket. After `*tasks_before_direct` tasks, the messages move
  // to a direct connection, which `calls` counts. Its loss raises that number.
  SessionStream(std::shared_ptr<grpc::Channel> channel, std::string address,
                SessionListener* listener, const DialOptions& options,
                std::shared_ptr<DirectTransfers> direct, LiveCalls* calls,
                std::atomic<int>* tasks_before_direct);
  ~SessionStream() override;

  // Under a bandwidth cap, results wait for it, and other messages overtake
  // them.
  void Send(v1::ClientMessage message) override {
    SendWith(std::move(message), {});
  }
  void SendWith(v1::ClientMessage message,
                const Attachments& attached) override;

 private:
  void OnReadDone(bool ok) override;
  void OnWriteDone(bool ok) override;
  void OnDone(const grpc::Status& status) override;
  // Handles a message from either connection. Returns false, and cancels the
  // call, if it is invalid.
  bool Receive(grpc::ByteBuffer& bytes, LongField field = {});
  void DialDirect();
  // Starts to read from the direct connection. Returns false if there is none.
  bool ReadDirect();
  void OnDirectLost();
  void HangUpDirect();
  void Enqueue(grpc::ByteBuffer bytes);
  // Writes the next message, or lets the stream end.
  void Advance();

  grpc::GenericStub stub_;
  const std::string address_;
  SessionListener* const listener_;
  WatchedCall call_;
  std::optional<TicketRequest> ticket_request_;  // until the first message
  const std::shared_ptr<DirectTransfers> direct_;
  const TicketRequest message_ticket_;
  LiveCalls* const calls_;
  std::atomic<int>& tasks_before_direct_;
  // Only the reading of messages uses these three, one message at a time.
  int64_t tasks_before_dial_;
  std::shared_ptr<DirectMessages> reading_;  // It has the next messages.
  bool missed_messages_ = false;
  grpc::ByteBuffer in_;   // being read
  grpc::ByteBuffer out_;  // being written
  Pacer pacer_{SendingBandwidth()};

  Mutex mu_;
  CondVar ended_;
  std::deque<grpc::ByteBuffer> queue_ GUARDED_BY(mu_);
  std::shared_ptr<DirectMessages> messages_ GUARDED_BY(mu_);
  bool sends_direct_ GUARDED_BY(mu_) = false;
  bool writing_ GUARDED_BY(mu_) = false;
  bool broken_ GUARDED_BY(mu_) = false;  // nothing more can be sent
  // gRPC does not end the stream while we might still write.
  bool holding_ GUARDED_BY(mu_) = true;
  bool done_ GUARDED_BY(mu_) = false;
};

// In place of a session that could not be dialled: tells why.
class FailedSession final : public ClientSession {
 public:
  FailedSession(absl::Status why, SessionListener* listener)
      : failed_([why = std::move(why), listener] { listener->OnClosed(why); }) {
  }
  void Send(v1::ClientMessage) override {}

 private:
  FailedDial failed_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_RPC_SESSION_STREAM_H_
