// Decides when a peer that was asked to leave a running run does so.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_DEPARTURE_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_DEPARTURE_H_

#include <optional>
#include <string>
#include <utility>

namespace parley::gossip_parts {

// After the current round and any exact averages, the peer runs a last gossip
// round. With exchanges, that is an ordinary round, which mixes its model into
// its neighbours'. With flows, the peer hands over all that it has: it neither
// receives nor trains, and scales up its shares so that nothing remains. If the
// round does not deliver, it is repeated a few times, and whatever then remains
// is written off.
class Departure {
 public:
  static constexpr int kMaxAttempts = 3;

  // Returns false, and keeps the first reason, if this is a repeated request.
  bool Request(std::string reason) {
    if (requested()) return false;
    reason_ = std::move(reason);
    return true;
  }
  bool requested() const { return reason_.has_value(); }
  // Requires requested().
  const std::string& reason() const { return *reason_; }

  void OnGossipRoundBegun() { attempting_ = requested(); }
  // Returns whether a gossip round has begun since the request.
  bool attempting() const { return attempting_; }
  // Returns whether the peer leaves after the gossip round that has just ended.
  bool OnGossipRoundEnded(bool delivered) {
    return attempting_ && (delivered || ++attempts_ == kMaxAttempts);
  }

  // Records that the peer ends before the run does. Requires requested().
  void Complete() { completed_ = true; }
  bool completed() const { return completed_; }

 private:
  std::optional<std::string> reason_;
  bool attempting_ = false;
  int attempts_ = 0;
  bool completed_ = false;
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_DEPARTURE_H_
