// A direct connection (DIRECT.md), whichever end and whatever it is used for:
// opens, moves frames both ways, closes.
#ifndef PARLEY_COMMON_RPC_DIRECT_CONNECTION_H_
#define PARLEY_COMMON_RPC_DIRECT_CONNECTION_H_

#include <sys/uio.h>

#include <atomic>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/rpc/direct_frames.h"
#include "common/rpc/direct_socket.h"
#include "common/rpc/io_thread.h"
#include "common/rpc/live_calls.h"

namespace parley {

// What derives from it says which frames go out and takes those that come, all
// on the connection's thread. It keeps itself alive from Dial or Accept until
// it is closed. The public methods are thread-safe and do not block.
class DirectConnection : public std::enable_shared_from_this<DirectConnection>,
                         private IoThread::Watcher {
 public:
  static constexpr absl::Duration kOpenTimeout = absl::Seconds(10);

  virtual ~DirectConnection() = default;

  // One of the two, once, before all else.
  void Dial(DirectTicket ticket);
  void Accept(int fd, DirectTicket ticket);
  void HangUp();

  bool was_opened() const { return opened_; }
  bool closed() const { return closed_; }

 protected:
  enum class Wants { kNothing, kShortFrames, kChunks };

  // It counts among `calls` until it is closed.
  DirectConnection(IoThread* thread, LiveCalls* calls)
      : thread_(thread), live_(calls) {}

  // From any thread: runs `f` on the connection's, closed or not, and then
  // moves what can be moved.
  void Post(Closure f);
  IoThread& thread() { return *thread_; }

  // All below on the connection's thread.
  void Close(const absl::Status& why);
  // Frees what has come of a frame. Nothing can be read afterwards.
  void DropIncoming() { reader_ = {}; }
  static absl::Status OutOfPlace() {
    return absl::InvalidArgumentError("a frame out of place");
  }

  // Asked once the frame before is written, and is viewed no more.
  virtual std::optional<OutgoingFrame> NextFrame() = 0;
  virtual Wants wants() const = 0;
  // An error closes the connection.
  virtual absl::Status OnFrame(const IncomingFrame& frame) = 0;
  // The last call; no frame is viewed any more. `why` is not OK.
  virtual void OnClosed(const absl::Status& why) = 0;

 private:
  void Begin(absl::StatusOr<std::unique_ptr<DirectSocket>> socket);
  void OnEvents(uint32_t events) override;
  void Pump();
  // Each of these: whether a frame was moved, so that there may be more.
  absl::StatusOr<bool> Move();
  absl::StatusOr<bool> ReadFrame();
  absl::StatusOr<bool> WriteFrame();

  IoThread* const thread_;
  std::optional<LiveCalls::Ref> live_;
  std::shared_ptr<DirectConnection> self_;
  std::atomic<bool> opened_ = false;
  std::atomic<bool> closed_ = false;

  std::unique_ptr<DirectSocket> socket_;
  bool accepted_ = false;
  bool shook_hands_ = false;
  bool readable_ = true, writable_ = true;  // as far as is known
  bool hung_up_ = false;                    // the other end
  bool goes_on_ = false;                    // another Pump is posted
  FrameReader reader_;
  std::optional<OutgoingFrame> outgoing_;
  std::vector<iovec> unwritten_;  // of it
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_DIRECT_CONNECTION_H_
