// The bytes of a direct connection (DIRECT.md): a socket, with TLS by a
// ticket's key where it has one.
#ifndef PARLEY_COMMON_RPC_DIRECT_SOCKET_H_
#define PARLEY_COMMON_RPC_DIRECT_SOCKET_H_

#include <sys/uio.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/rpc/direct_ticket.h"

namespace parley {

class PskTls;

// Never blocks: what cannot go on now is to be asked for again once the socket
// has changed. Errors are Unavailable. Thread-compatible.
class DirectSocket {
 public:
  static absl::StatusOr<std::unique_ptr<DirectSocket>> Dial(
      const DirectTicket& ticket);
  // Takes over a non-blocking socket whose ticket's id has been read.
  static absl::StatusOr<std::unique_ptr<DirectSocket>> Accept(
      int fd, const DirectTicket& ticket);
  ~DirectSocket();

  int fd() const { return fd_; }

  // True once Read and Write may be called.
  absl::StatusOr<bool> Handshake();
  // How many bytes; 0: none now.
  absl::StatusOr<size_t> Read(absl::Span<char> into);
  // The same. `more` follow at once, and may share a packet with these.
  absl::StatusOr<size_t> Write(absl::Span<iovec> pieces, bool more);
  // True once the system has all that was written.
  absl::StatusOr<bool> Flush();

 private:
  explicit DirectSocket(int fd);
  absl::StatusOr<size_t> Send(absl::Span<iovec> pieces, bool more);

  const int fd_;
  std::string unsent_;           // the ticket's id, and what is encrypted
  size_t sent_ = 0;              // of these
  std::unique_ptr<PskTls> tls_;  // may be null
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_DIRECT_SOCKET_H_
