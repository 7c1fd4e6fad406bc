// One end of a Relay.Attach call. See common/rpc/RELAY.md.
#ifndef PARLEY_COMMON_WIRE_RELAY_PORT_H_
#define PARLEY_COMMON_WIRE_RELAY_PORT_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "parley/v1/relay.pb.h"

namespace parley {

// Thread-safe. No method blocks or calls back.
class RelayPort {
 public:
  virtual ~RelayPort() = default;

  // Drops the frame if the call has ended, or if more than `max_backlog` bytes
  // are waiting.
  virtual void Send(const v1::RelayFrame& frame, size_t max_backlog) = 0;
  virtual size_t backlog() = 0;
  virtual void Close(const absl::Status& why) = 0;
  // Returns why the call has ended, or OK.
  virtual absl::Status status() = 0;
};

// Receives a port's frames one at a time. An error closes the port.
using RelayHandler = std::function<absl::Status(
    const std::shared_ptr<RelayPort>& port, v1::RelayFrame frame)>;

// Returns the frame that ends a tunnel with `peer`.
inline v1::RelayFrame ClosingFrame(const std::string& peer, uint64_t tunnel,
                                   const std::string& why) {
  v1::RelayFrame frame;
  v1::RelaySegment& segment = *frame.add_segments();
  segment.set_peer(peer);
  segment.set_tunnel(tunnel);
  segment.set_closed(why);
  return frame;
}

}  // namespace parley

#endif  // PARLEY_COMMON_WIRE_RELAY_PORT_H_
