// Base class for either end of a direct connection (DIRECT.md): opens it,
// transfers frames in both directions, and closes it.
#ifndef PARLEY_COMMON_RPC_DIRECT_DIRECT_CONNECTION_H_
#define PARLEY_COMMON_RPC_DIRECT_DIRECT_CONNECTION_H_

#include <sys/uio.h>

#include <atomic>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/rpc/direct/direct_frames.h"
#include "common/rpc/direct/direct_socket.h"
#include "common/rpc/io_thread.h"
#include "common/rpc/live_calls.h"

namespace parley {

// Subclasses supply outgoing frames and handle incoming ones, on the
// connection's thread. The object keeps itself alive from Dial or Accept until
// it is closed. The public methods are thread-safe and do not block.
class DirectConnection : public std::enable_shared_from_this<DirectConnection>,
                         private IoThread::Watcher,
                         private FrameReader::Receiver {
 public:
  static constexpr absl::Duration kOpenTimeout = absl::Seconds(10);

  virtual ~DirectConnection() = default;

  // Call exactly one of these, before any other method.
  void Dial(DirectTicket ticket);
  void Accept(int fd, DirectTicket ticket);
  void HangUp();

  bool was_opened() const { return opened_; }
  bool closed() const { return closed_; }

 protected:
  enum class Wants { kNothing, kShortFrames, kChunks };

  // The connection is counted in `calls` until it is closed.
  DirectConnection(IoThread* thread, LiveCalls* calls)
      : thread_(thread), live_(calls) {}

  // Runs `f` on the connection's thread, even if closed, then resumes I/O. May
  // be called from any thread.
  void Post(Closure f);
  IoThread& thread() { return *thread_; }

  // Everything below runs on the connection's thread.
  void Close(const absl::Status& why);
  // Requires that the connection is open.
  const DirectSocket& socket() const { return *socket_; }
  // Returns whether any bytes have been read since the previous call.
  bool TakeProgress() { return std::exchange(has_read_, false); }
  // Frees a partly received frame. Nothing can be read afterwards.
  void DropIncoming() { reader_ = {}; }
  static absl::Status OutOfPlace() {
    return absl::InvalidArgumentError(
        "protocol error (is the other side a different Parley version?): "
        "unexpected frame on the direct connection for model transfers");
  }

  // Called once the previous frame is written and no longer referenced.
  virtual std::optional<OutgoingFrame> NextFrame() = 0;
  virtual Wants wants() const = 0;
  // An error closes the connection.
  virtual absl::Status OnFrame(IncomingFrame frame) = 0;
  // The last call; no frame is referenced any more. `why` is not OK.
  virtual void OnClosed(const absl::Status& why) = 0;

 private:
  void Begin(absl::StatusOr<std::unique_ptr<DirectSocket>> socket);
  void OnEvents(uint32_t events) override;
  void Pump();
  // Each returns true if it transferred a frame, so that more may follow.
  absl::StatusOr<bool> Move();
  absl::StatusOr<bool> ReadFrame();
  absl::StatusOr<bool> WriteFrame();

  IoThread* const thread_;
  std::optional<LiveCalls::Ref> live_;
  std::shared_ptr<DirectConnection> self_;
  std::atomic<bool> opened_ = false;
  std::atomic<bool> closed_ = false;

  std::unique_ptr<DirectSocket> socket_;
  uint64_t watch_key_ = 0;
  bool accepted_ = false;
  bool shook_hands_ = false;
  bool has_read_ = false;
  bool readable_ = true, writable_ = true;  // as far as is known
  bool hung_up_ = false;                    // the other end
  bool goes_on_ = false;                    // another Pump is posted
  FrameReader reader_;
  std::optional<OutgoingFrame> outgoing_;
  std::vector<iovec> unwritten_;  // of outgoing_
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_DIRECT_DIRECT_CONNECTION_H_
