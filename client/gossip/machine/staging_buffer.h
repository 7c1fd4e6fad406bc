// Grants the use of the one buffer into which a peer receives payloads.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_STAGING_BUFFER_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_STAGING_BUFFER_H_

#include <cstdint>

#include "client/gossip/machine/context.h"
#include "client/gossip/machine/neighbour_links.h"

namespace parley::gossip_parts {

// The driver holds the memory. The buffer is busy from Request() or
// set_busy(true) until the driver reports Staged, the payload is discarded, or
// the armed link is lost.
class StagingBuffer {
 public:
  StagingBuffer(const Context* context, NeighbourLinks* links)
      : context_(*context), links_(*links) {}

  bool busy() const { return busy_; }
  void set_busy(bool busy) { busy_ = busy; }
  // Returns the link over which a payload is awaited, or 0.
  uint64_t armed_link() const { return armed_link_; }
  void Disarm() { armed_link_ = 0; }

  // Arms the buffer for a payload of `peer`, and asks the peer to send it.
  void Request(int peer, const v1::PeerStep& step, double weight = 1);
  // Returns whether that payload was requested and has not begun.
  bool Expects(int peer, const v1::PeerStep& step) const;
  // Records the header of a payload. Closes the link instead if the payload is
  // not `expected`, or has an invalid weight or scale.
  void OnBegin(int peer, const v1::PeerBegin& begin, bool expected);
  // Returns whether the requested payload has now arrived.
  bool OnPayloadEnded(uint64_t link);
  // Frees the buffer and returns true if `link` was armed.
  bool OnLinkLost(uint64_t link);

  // These describe the payload that arrived last; see PeerBegin.
  const v1::PeerStep& step() const { return step_; }
  double omega() const { return omega_; }
  double scale() const { return scale_; }

 private:
  double MaxScale(int peer) const;

  const Context& context_;
  NeighbourLinks& links_;
  bool busy_ = false;
  uint64_t armed_link_ = 0;
  v1::PeerStep step_;
  bool begun_ = false;
  double omega_ = 1;
  double scale_ = 1;
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_STAGING_BUFFER_H_
