#include "client/session/machine/check_in.h"

#include <algorithm>

#include "common/wire/check_in.h"

namespace parley::session_internal {
namespace {

// A faulty coordinator must neither keep a device busy nor silence it for good.
constexpr absl::Duration kShortestAbsence = absl::Milliseconds(5);
constexpr absl::Duration kLongestAbsence = absl::Seconds(10'000'000);

}  // namespace

CheckIn::CheckIn(StepContext* step, const v1::Register& hello, CheckInPace pace)
    : step_(step),
      is_device_(IsDevice(hello)),
      once_(hello.once()),
      pace_(pace) {}

bool CheckIn::Adopt(absl::Duration longest, bool selected) {
  failures_ = 0;
  unreachable_since_ = absl::InfiniteFuture();
  if (!is_device_ || !(longest > absl::ZeroDuration())) return false;
  pace_.longest = std::clamp(longest, kShortestAbsence, kLongestAbsence);
  selected_ = selected;
  return true;
}

bool CheckIn::OnNotice(const v1::Notice& notice) {
  return Adopt(absl::Milliseconds(notice.check_in_ms()), /*selected=*/false);
}

bool CheckIn::OnRegistered(const v1::Registered& registered) {
  const v1::RunConfig& config = registered.config();
  const double seconds = config.cohort().check_in_seconds();
  if (Adopt(absl::Seconds(seconds > 0 && !config.has_gossip() ? seconds : 0),
            /*selected=*/true)) {
    return true;
  }
  pace_ = {};
  return false;
}

bool CheckIn::OnGoodbye(const v1::Goodbye& goodbye) {
  if (!Adopt(absl::Milliseconds(goodbye.check_in_ms()), /*selected=*/false)) {
    return false;
  }
  pace_.absence = std::clamp(absl::Milliseconds(goodbye.return_after_ms()),
                             kShortestAbsence, pace_.longest);
  return true;
}

bool CheckIn::OnFailure(size_t addresses) {
  if (wants_to_stay()) return false;
  unreachable_since_ = std::min(unreachable_since_, step_->now());
  return ++failures_ >= addresses;
}

void CheckIn::BackOff() {
  failures_ = 0;
  const absl::Duration latest = std::max(pace_.absence, absl::Seconds(1));
  pace_.absence =
      std::min(pace_.longest, 3 * latest) * (1 - 0.5 * step_->Uniform());
}

}  // namespace parley::session_internal
