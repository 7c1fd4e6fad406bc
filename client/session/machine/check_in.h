// Decides when a device goes away, and for how long. See "Devices" in
// common/wire/FORMAT.md.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_CHECK_IN_H_
#define PARLEY_CLIENT_SESSION_MACHINE_CHECK_IN_H_

#include <cstddef>

#include "absl/time/time.h"
#include "client/session/check_in_pace.h"
#include "client/session/machine/step_context.h"
#include "parley/v1/coordinator.pb.h"

namespace parley::session_internal {

// A client that has never been paced, and does not check in just once, always
// wants to stay. So does a device from its selection to the end of its round.
class CheckIn {
 public:
  // `hello` says whether the client is able to check in.
  CheckIn(StepContext* step, const v1::Register& hello, CheckInPace pace);

  // Each returns whether the message has treated the client as a device.
  bool OnNotice(const v1::Notice& notice);
  bool OnRegistered(const v1::Registered& registered);
  bool OnGoodbye(const v1::Goodbye& goodbye);

  // Records a connection that has failed. Returns whether the device goes away,
  // because it has tried each of the coordinator's addresses.
  bool OnFailure(size_t addresses);

  // Call it if the device goes away without a time from the coordinator. The
  // absence about doubles, so an outage does not raise the rate of check-ins.
  void BackOff();

  bool wants_to_stay() const { return selected_ || !(once_ || is_paced()); }
  bool is_paced() const { return pace_.longest > absl::ZeroDuration(); }
  bool once() const { return once_; }
  const CheckInPace& pace() const { return pace_; }
  // Since when no coordinator has responded to its check-ins.
  absl::Time unreachable_since() const { return unreachable_since_; }

 private:
  bool Adopt(absl::Duration longest, bool selected);

  StepContext* const step_;
  const bool is_device_;
  const bool once_;
  CheckInPace pace_;
  bool selected_ = false;
  size_t failures_ = 0;
  absl::Time unreachable_since_ = absl::InfiniteFuture();
};

}  // namespace parley::session_internal

#endif  // PARLEY_CLIENT_SESSION_MACHINE_CHECK_IN_H_
