// The devices that have checked in and are to take part in the next round.
#ifndef PARLEY_SERVER_ROUND_FLEET_WAITING_ROOM_H_
#define PARLEY_SERVER_ROUND_FLEET_WAITING_ROOM_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <tuple>

#include "absl/container/flat_hash_map.h"
#include "absl/time/time.h"
#include "common/base/random.h"
#include "parley/v1/coordinator.pb.h"
#include "server/run/coordinator.h"

namespace parley {

// Keeps the devices that have been selected least often. Among those, it is a
// reservoir sample (Efraimidis and Spirakis 2006) in which a check-in weighs as
// much as the absence before it. The weights of each device therefore add up to
// the elapsed time, however seldom it is available. Not thread-safe.
class WaitingRoom {
 public:
  struct Device {
    SessionId session;
    v1::Register hello;
  };

  WaitingRoom(int32_t capacity, Rng draw) : capacity_(capacity), draw_(draw) {}

  // Offers a place to a device that has been selected for `rounds` rounds.
  // Returns the session that has no place afterwards, if any: the new one, an
  // earlier one of the same name, or the one with the weakest claim.
  std::optional<SessionId> Enter(SessionId session, const v1::Register& hello,
                                 int64_t rounds, absl::Duration absence);

  // Removes the device with the strongest claim. The room must not be empty.
  Device TakeFirst();

  // Returns null if no device of this name is waiting.
  const Device* Find(const std::string& name) const;

  // Returns false if the session was not in the room.
  bool Remove(SessionId session);

  int32_t size() const { return static_cast<int32_t>(devices_.size()); }

  template <typename Visit>
  void ForEach(Visit visit) const {
    for (const auto& [claim, device] : devices_) visit(device.session);
  }

 private:
  using Claim = std::tuple<int64_t, double, SessionId>;  // Lower is stronger.

  const int32_t capacity_;
  Rng draw_;
  std::map<Claim, Device> devices_;
  absl::flat_hash_map<SessionId, Claim> claims_;
  absl::flat_hash_map<std::string, SessionId> sessions_;  // By name.
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_FLEET_WAITING_ROOM_H_
