// The dialling end of a direct connection, played by a test.
#ifndef PARLEY_TESTS_UNIT_RPC_DIRECT_BY_HAND_H_
#define PARLEY_TESTS_UNIT_RPC_DIRECT_BY_HAND_H_

#include <gtest/gtest.h>
#include <poll.h>

#include <memory>
#include <optional>
#include <string>

#include "common/base/status_macros.h"
#include "common/rpc/direct/direct_frames.h"
#include "common/rpc/direct/direct_socket.h"
#include "common/wire/checksum.h"

namespace parley {

inline ChunkView ChunkOf(absl::string_view data) {
  return {{0, 0, Checksum(data)}, data};
}

// Every call blocks.
class DirectByHand {
 public:
  explicit DirectByHand(const DirectTicket& ticket)
      : socket_(*DirectSocket::Dial(ticket)) {}

  // Whether the server says HELLO.
  bool Opens() {
    absl::StatusOr<bool> done;
    while ((done = socket_->Handshake()).ok() && !*done) Wait(POLLIN);
    return done.ok() && Read().ok();
  }

  void Write(std::string bytes) {
    while (!bytes.empty() || !socket_->Flush().value_or(true)) {
      Wait(POLLOUT);
      iovec piece = {bytes.data(), bytes.size()};
      bytes.erase(0, socket_->Write({&piece, 1}, false).value_or(bytes.size()));
    }
  }
  void Write(const OutgoingFrame& frame) {
    for (const grpc::Slice& slice : frame.slices) {
      Write(std::string(slice.begin(), slice.end()));
    }
  }

  // Not OK: closed.
  absl::StatusOr<IncomingFrame> Read() {
    while (true) {
      struct : FrameReader::Receiver {
      } nobody;
      absl::StatusOr<size_t> read;
      reader_.Fill(nobody, [&](auto to) { read = socket_->Read(to); });
      PARLEY_ASSIGN_OR_RETURN(const size_t count, read);
      PARLEY_ASSIGN_OR_RETURN(const auto frame, reader_.Advance(count, true));
      if (frame) return *frame;
      if (count == 0) Wait(POLLIN);
    }
  }

 private:
  // Or a moment: a handshake may wait for either.
  void Wait(short events) {
    pollfd wanted = {socket_->fd(), events, 0};
    poll(&wanted, 1, 100);
  }

  const std::unique_ptr<DirectSocket> socket_;
  FrameReader reader_;
};

}  // namespace parley

#endif  // PARLEY_TESTS_UNIT_RPC_DIRECT_BY_HAND_H_
