// How a client reaches its coordinator: one session and its bulk transfers. By
// gRPC in the programs, in-process in the simulator and in tests.
#ifndef PARLEY_CLIENT_SESSION_COORDINATOR_TRANSPORT_H_
#define PARLEY_CLIENT_SESSION_COORDINATOR_TRANSPORT_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "common/wire/chunk.h"
#include "common/wire/inline_chunks.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Hears of one session, one call at a time, on the transport's threads; calls
// must not block.
class SessionListener {
 public:
  virtual ~SessionListener() = default;
  virtual void OnMessage(v1::ServerMessage message) = 0;
  // The last call. `status` says why the stream ended.
  virtual void OnClosed(const absl::Status& status) = 0;
};

// One open stream. Send never blocks. The destructor cancels the stream and
// returns after the listener's last call, or without any further one; so it
// must not run inside a listener's call.
class ClientSession {
 public:
  virtual ~ClientSession() = default;
  virtual void Send(v1::ClientMessage message) = 0;
  // Sends an UpdateReady as if it held the attachments.
  virtual void SendWith(v1::ClientMessage message,
                        const Attachments& attached) {
    attached.CopyTo(*message.mutable_update_ready());
    Send(std::move(message));
  }
};

// A transfer under way. The destructor cancels it and returns once neither the
// source or sink nor `done` is in use any more.
class Transfer {
 public:
  virtual ~Transfer() = default;
};

// Thread-safe. Sessions and transfers must not outlive it.
class CoordinatorTransport {
 public:
  virtual ~CoordinatorTransport() = default;

  // Dials `address`; whether that works is told by OnMessage or OnClosed.
  virtual std::unique_ptr<ClientSession> OpenSession(
      const std::string& address, SessionListener* listener) = 0;

  // `done` is called once, last, on the transport's threads, with OK when the
  // sink's Finish was. Uses the connection of the latest session.
  using Done = absl::AnyInvocable<void(absl::Status) &&>;
  virtual std::unique_ptr<Transfer> Download(const v1::DownloadRequest& request,
                                             ChunkSink* sink, Done done) = 0;
  virtual std::unique_ptr<Transfer> Upload(const v1::TransferHeader& header,
                                           ChunkSource* source, Done done) = 0;

  // Blocks while it hands over the run's exported model or start file, from
  // `offset` on, until `take` fails, whose error is returned. Unavailable: the
  // coordinator cannot be reached.
  virtual absl::Status ReadModelFile(
      const std::string& run, v1::RunFile file, uint64_t offset,
      absl::FunctionRef<absl::Status(absl::string_view bytes)> take) {
    (void)run, (void)file, (void)offset, (void)take;
    return absl::UnimplementedError(
        "this transport cannot download model files");
  }
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_COORDINATOR_TRANSPORT_H_
