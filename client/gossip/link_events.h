// Turns a link's callbacks into events on a driver's sequence.
#ifndef PARLEY_CLIENT_GOSSIP_LINK_EVENTS_H_
#define PARLEY_CLIENT_GOSSIP_LINK_EVENTS_H_

#include <cstdint>
#include <memory>
#include <utility>

#include "client/gossip/gossip_events.h"
#include "client/gossip/peer_link.h"
#include "common/base/executor.h"
#include "common/base/inflow.h"

namespace parley {

// Calls driver->Handle with Received, PayloadEnded and Closed. Reports the link
// as closed if messages arrive faster than the sequence handles them.
template <typename Driver>
class LinkEvents final : public PeerLinkListener {
 public:
  LinkEvents(Driver* driver, Sequence* sequence, uint64_t number)
      : driver_(driver), sequence_(*sequence), number_(number) {}
  ~LinkEvents() override { link.reset(); }  // it may still call back

  void OnMessage(v1::PeerMessage message) override {
    const size_t bytes = sizeof(message) + message.ByteSizeLong();
    if (inflow_.Take(
            sequence_, bytes,
            Telling(gossip_event::Received{number_, std::move(message)}))) {
      return;
    }
    OnClosed(absl::ResourceExhaustedError(
        "the neighbour sends messages faster than this peer can process them"));
  }
  void OnPayload(const absl::StatusOr<uint64_t>& bytes) override {
    sequence_.Post(Telling(gossip_event::PayloadEnded{number_, bytes.status(),
                                                      bytes.value_or(0)}));
  }
  void OnClosed(const absl::Status& status) override {
    sequence_.Post(Telling(gossip_event::Closed{number_, status}));
  }

  std::unique_ptr<PeerLink> link;

 private:
  template <typename Event>
  Closure Telling(Event event) const {
    return [driver = driver_, event = std::move(event)]() mutable {
      driver->Handle(std::move(event));
    };
  }

  Driver* const driver_;
  Sequence& sequence_;
  const uint64_t number_;
  Inflow inflow_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_LINK_EVENTS_H_
