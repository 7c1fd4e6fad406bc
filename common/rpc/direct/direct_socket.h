// The socket of a direct connection (DIRECT.md), with TLS if the ticket has a
// key.
#ifndef PARLEY_COMMON_RPC_DIRECT_DIRECT_SOCKET_H_
#define PARLEY_COMMON_RPC_DIRECT_DIRECT_SOCKET_H_

#include <sys/uio.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "common/rpc/direct/direct_ticket.h"

namespace parley {

class PskTls;

// Never blocks: retry an incomplete operation when the socket is ready. Errors
// are Unavailable. Thread-compatible.
class DirectSocket {
 public:
  static absl::StatusOr<std::unique_ptr<DirectSocket>> Dial(
      const DirectTicket& ticket);
  // Takes over a non-blocking socket whose ticket's id has been read.
  static absl::StatusOr<std::unique_ptr<DirectSocket>> Accept(
      int fd, const DirectTicket& ticket);
  ~DirectSocket();

  int fd() const { return fd_; }

  struct BbrState {
    absl::Duration round_trip;  // the recent minimum, at most a second
    // Whether BBR is in its startup phase, in which it paces at more than twice
    // the measured rate.
    bool in_startup;
  };
  // Returns nullopt unless the congestion control is BBR.
  std::optional<BbrState> Bbr() const;

  // True once Read and Write may be called.
  absl::StatusOr<bool> Handshake();
  // Returns the number of bytes read, or 0 if none are available yet.
  absl::StatusOr<size_t> Read(absl::Span<char> into);
  // Returns the number of bytes written. Set `more` if more follow immediately.
  absl::StatusOr<size_t> Write(absl::Span<iovec> pieces, bool more);
  // True once all written bytes have reached the kernel.
  absl::StatusOr<bool> Flush();

 private:
  explicit DirectSocket(int fd);
  absl::StatusOr<size_t> Receive(absl::Span<char> into);
  absl::StatusOr<size_t> Send(absl::Span<iovec> pieces, bool more);

  const int fd_;
  std::string unsent_;           // the ticket's id, and what is encrypted
  size_t sent_ = 0;              // bytes of unsent_
  std::unique_ptr<PskTls> tls_;  // may be null
  // Short frames share one system call.
  char read_ahead_[2048];
  absl::string_view unread_;  // within read_ahead_
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_DIRECT_DIRECT_SOCKET_H_
