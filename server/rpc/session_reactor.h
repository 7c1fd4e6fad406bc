// One Session stream, as the coordinator sees it and as gRPC does.
#ifndef PARLEY_SERVER_RPC_SESSION_REACTOR_H_
#define PARLEY_SERVER_RPC_SESSION_REACTOR_H_

#include <grpcpp/server_context.h>
#include <grpcpp/support/byte_buffer.h>
#include <grpcpp/support/server_callback.h>

#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>

#include "common/base/mutex.h"
#include "common/rpc/call_end.h"
#include "common/rpc/chunk_codec.h"
#include "common/rpc/direct/direct_messages.h"
#include "common/rpc/direct/issued_tickets.h"
#include "common/rpc/live_calls.h"
#include "parley/v1/coordinator.pb.h"
#include "server/access/access.h"
#include "server/host/site_directory.h"
#include "server/run/coordinator.h"

namespace parley {

// Lives from Open until gRPC's OnDone and the coordinator's last pointer have
// both gone. Messages wait in a queue and are written one at a time; a client
// that lets more than kMaxQueuedBytes wait, besides its longest message, is cut
// off. Thread-safe.
class SessionReactor final
    : public grpc::ServerBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>,
      public SessionSink,
      public OpenCall {
 public:
  static constexpr size_t kMaxQueuedBytes = 4 << 20;
  // Fewer may be longer: those of a model with very many tensors are.
  static constexpr size_t kFewMessages = 8;

  // To be returned to gRPC. `sites` may be null. `pulses` is as in RpcServer.
  static SessionReactor* Open(grpc::CallbackServerContext* context,
                              Coordinator* coordinator, Access* access,
                              IssuedTickets* tickets, LiveCalls* calls,
                              SiteDirectory* sites, bool pulses);

  void Send(v1::ServerMessage message) override {
    Send(std::move(message), /*ahead=*/false);
  }
  void SendAhead(v1::ServerMessage message) override {
    Send(std::move(message), /*ahead=*/true);
  }
  void SendWithChunks(v1::ServerMessage message, SharedChunks chunks) override {
    Enqueue(
        {EncodeSessionMessage(std::move(message), chunks), /*ahead=*/false});
  }
  void Close(const absl::Status& status) override;

  std::string run() override;
  // Takes the client out of its run at once.
  void Expel(const absl::Status& why) override;
  // As a connection that breaks: nothing is lost, and the client dials again.
  void Interrupt(const absl::Status& why) override {
    ReportEnd(why);
    call_end_.Cancel();
  }

  void OnKitOutdated() override;

  void OnReadDone(bool ok) override;
  void OnWriteDone(bool ok) override;
  void OnDone() override;

  SessionReactor(grpc::CallbackServerContext* context, Coordinator* coordinator,
                 Access* access, IssuedTickets* tickets, LiveCalls* calls);

 private:
  struct Waiting {
    grpc::ByteBuffer bytes;
    bool ahead;  // of another one, which it may wait for
    bool is_goodbye = false;
    bool is_receipt = false;  // It only confirms an answer.
  };

  void Send(v1::ServerMessage message, bool ahead);
  void Enqueue(Waiting message);
  // Handles a message from either connection. Returns false to read no more.
  bool Receive(grpc::ByteBuffer& bytes, LongField field = {});
  // Returns the session's only direct connection for messages, or null.
  std::shared_ptr<DirectConnection> AcceptDirect(LiveCalls* calls);
  // Moves both directions to that connection. Returns false if there is none.
  bool SwitchToDirect();
  void StopSendingDirect() REQUIRES(mu_);
  void OnConnectionLost();
  // Tells the site directory that the session is over. The first reason counts.
  void ReportEnd(const absl::Status& why) {
    if (sites_ != nullptr) sites_->Close(site_session_, why);
  }
  // Records what an outgoing message means for the audit log and the site
  // directory.
  void Audit(const v1::ServerMessage& message);
  // Records `reason` as a refusal of this client.
  void RecordRefusal(absl::string_view reason);
  // Records that the client was let into a run; a peer is welcomed twice.
  void OnJoined(const v1::ServerMessage& welcome);
  // In the place of all that waits, a goodbye. It is for good unless `why` is
  // Unauthenticated.
  void EndWithGoodbye(const absl::Status& why, bool retry = false)
      REQUIRES(mu_);
  // Ends the session and returns false if the client speaks another protocol.
  bool AdmitVersion(const v1::Register& hello);
  // Ends the session from this side and tells the coordinator, unless it is
  // the one that ended it.
  void Break(const absl::Status& why);
  // Writes the next message, or finishes after the last.
  void Advance();

  CallEnd call_end_;
  Coordinator* const coordinator_;
  Access* const access_;
  IssuedTickets* const tickets_;
  std::string ticket_;  // its id, or empty
  std::string message_ticket_;
  bool reads_direct_ = false;  // It is set once, before that reading begins.
  SessionId id_ = 0;
  SiteDirectory* sites_ = nullptr;
  SiteDirectory::Id site_session_ = 0;
  bool pulses_ = false;   // Only Receive uses it, one call at a time.
  grpc::ByteBuffer in_;   // being read
  grpc::ByteBuffer out_;  // being written
  std::atomic<bool> refreshes_kit_ = false;

  Mutex mu_;
  std::deque<Waiting> queue_ GUARDED_BY(mu_);
  size_t queued_bytes_ GUARDED_BY(mu_) = 0;
  size_t longest_bytes_ GUARDED_BY(mu_) = 0;  // Of any message so far.
  std::shared_ptr<DirectMessages> direct_ GUARDED_BY(mu_);
  bool sends_direct_ GUARDED_BY(mu_) = false;
  bool too_slow_ GUARDED_BY(mu_) = false;
  bool begun_ GUARDED_BY(mu_) = false;  // a message was written
  bool writing_ GUARDED_BY(mu_) = false;
  bool finished_ GUARDED_BY(mu_) = false;
  std::optional<absl::Status> end_ GUARDED_BY(mu_);  // to finish with
  std::string client_ GUARDED_BY(mu_);               // as it registered
  std::string run_ GUARDED_BY(mu_);                  // that it is in, or empty
  std::string asked_run_ GUARDED_BY(mu_);  // that it wants, or that refused it
  std::string goodbye_ GUARDED_BY(mu_);    // the reason that it was given
  uint64_t term_ GUARDED_BY(mu_) = 0;

  std::optional<LiveCalls::Ref> live_;    // until OnDone
  std::shared_ptr<SessionReactor> self_;  // until OnDone
};

}  // namespace parley

#endif  // PARLEY_SERVER_RPC_SESSION_REACTOR_H_
