// A reliable stream of bytes over segments that can be lost or reordered. See
// RELAY.md.
#ifndef PARLEY_COMMON_RPC_RELAY_TUNNEL_H_
#define PARLEY_COMMON_RPC_RELAY_TUNNEL_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "parley/v1/relay.pb.h"

namespace parley {

// One end of the stream. It does no I/O. Thread-compatible.
class Tunnel {
 public:
  static constexpr size_t kSegmentBytes = 64 << 10;
  // Each direction holds at most this much that has not been consumed.
  static constexpr size_t kWindowBytes = 4 << 20;
  static constexpr size_t kWindowSegments = 4096;

  // Returns whether all bytes have been sent, and another segment fits.
  bool CanWrite() const;
  // Takes 1 to kSegmentBytes bytes. Requires CanWrite.
  void Write(std::string bytes);
  bool has_unsent() const { return next_ < outgoing_.size(); }
  bool is_delivered() const { return outgoing_.empty(); }

  // Returns the next bytes from the other end, of which Consume removes some.
  absl::string_view Peek() const;
  void Consume(size_t bytes);

  // Makes a segment due. Call it regularly, since it reveals any lost ones.
  void Probe() { is_due_ = true; }
  // Returns the next segment to send, without its address.
  std::optional<v1::RelaySegment> Next(bool may_have_data);
  // Returns InvalidArgument if the other end exceeds the window, or
  // acknowledges bytes that were not written.
  absl::Status Receive(v1::RelaySegment segment);

  // The bytes that have been delivered in both directions.
  uint64_t progress() const { return acknowledged_ + consumed_; }

 private:
  // The segments from the offset `acknowledged_` to `written_`. The one at
  // `next_` has the offset `sent_`.
  std::deque<std::string> outgoing_;
  size_t next_ = 0;
  uint64_t acknowledged_ = 0, sent_ = 0, written_ = 0;
  uint64_t attempt_ = 1;

  // The segments from the offset `consumed_` to `received_`.
  std::deque<std::string> incoming_;
  size_t consumed_of_first_ = 0;
  uint64_t reported_ = 0, consumed_ = 0, received_ = 0;
  uint64_t failed_attempt_ = 0;

  bool is_due_ = true;
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_RELAY_TUNNEL_H_
